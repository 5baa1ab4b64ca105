/** The headline rows of `real` and the options of a send, for the working tree and for another commit. */
import { roundsOption, secondsOption, warmupOption } from '../../runner/options.js'
import { ROWS_OPTION, chooseRows } from '../../runner/rows.js'
import type { Run } from '../../runner/run.js'
import type { Scenario, System } from '../../runner/scenario.js'
import { tablesByFigure } from '../../runner/tables.js'
import { Load } from '../load.js'
import { type Started, figuresOfRow, warmUp } from '../real/measure.js'
import { AUTO_BATCH, EVENT, FEW_KEYS, MANY_IN_FLIGHT, ROWS, type Row } from '../real/rows.js'
import { APACHE, type Installed, withOurClient } from '../real/systems.js'
import { type BenchServer, startApache, startNative } from '../servers.js'
import type { Checkout } from './checkout.js'
import { type Version, besideCommit } from './versions.js'

const OWN_ROWS = [EVENT, MANY_IN_FLIGHT, ...chooseRows(ROWS, 'API;OpenTelemetry;8 KiB')]
const APACHE_ROWS = [EVENT, FEW_KEYS, AUTO_BATCH].map(row => Object.assign({}, row, { name: `Apache: ${row.name}` }))

async function withClientOf({ title, root }: Checkout, kind: Installed['kind'], broker: BenchServer): Promise<Started> {
  const server = await withOurClient(broker, nameServer => Load.checkout(root, nameServer))
  return { title, installed: { kind, has: () => true }, server }
}

function measure(run: Run, systems: readonly System<Started>[], rows: readonly Row[]): Promise<void> {
  const measurements = rows.map(row => ({
    name: row.name,
    measure: (started: Started) => figuresOfRow(run, started, row)
  }))
  return run.measure({ systems, measurements })
}

function onOwnBrokers(run: Run, checkouts: readonly (Checkout & Version)[], rows: readonly Row[]): Promise<void> {
  const systems = checkouts.map((checkout): System<Started> => ({
    title: checkout.title,
    async start(owned) {
      const broker = await startNative({}, checkout.main)
      owned.push(broker)
      return withClientOf(checkout, 'native', broker)
    },
    pausedPids: ({ server }) => server.pausedPids
  }))
  return measure(run, systems, rows)
}

/** Both clients use one broker, because no two JVMs compile their code alike. */
async function onApache(run: Run, checkouts: readonly Checkout[], rows: readonly Row[]): Promise<void> {
  await using broker = await startApache()
  run.note(`Both clients use one broker of ${APACHE}.`)
  const systems = checkouts.map((checkout): System<Started> => ({
    title: checkout.title,
    async start() {
      const started = await withClientOf(checkout, 'jvm', broker)
      await warmUp(run, started, rows.slice(0, 1))
      return started
    }
  }))
  await measure(run, systems, rows)
}

async function compareVersions(run: Run): Promise<void> {
  const rows = chooseRows([...OWN_ROWS, ...APACHE_ROWS], run.options.text('rows'))
  const ownRows = rows.filter(row => OWN_ROWS.includes(row))
  const apacheRows = rows.filter(row => APACHE_ROWS.includes(row))
  await besideCommit(run, async checkouts => {
    if (ownRows.length > 0) await onOwnBrokers(run, checkouts, ownRows)
    if (apacheRows.length > 0) await onApache(run, checkouts, apacheRows)
  })
}

export const compare: Scenario = {
  summary: 'The working tree beside a commit; it fails if a row has lost a tenth of its rate or CPU time',
  options: {
    commit: { help: 'a commit, or the directory of a built checkout', default: 'HEAD' },
    rounds: roundsOption(),
    seconds: secondsOption(10),
    warmup: warmupOption(40),
    rows: ROWS_OPTION
  },
  run: compareVersions,
  report: tablesByFigure
}
