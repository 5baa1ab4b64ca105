/** What each usual way of receiving costs, beside the consumers of other systems. */
import { roundsOption, secondsOption, warmupOption } from '../../runner/options.js'
import { progress } from '../../runner/progress.js'
import { ROWS_OPTION, chooseRows } from '../../runner/rows.js'
import type { Run } from '../../runner/run.js'
import type { Figures, Scenario, System } from '../../runner/scenario.js'
import { tablesByFigure } from '../../runner/tables.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import { CLIENT_CPU, RATE, SERVER_CPU } from '../real/measure.js'
import { REAL_TOPIC } from '../real/rows.js'
import { type Filled, INSTALL, type Installed, type SystemName, TITLES } from './systems.js'
import { type Received, WAYS, type Way } from './ways.js'

type Started = Filled & Pick<Installed, 'ways'>

let groups = 0

function receive({ options }: Run, system: Started, way: Way): Promise<Received> {
  return system.receive({
    way,
    topic: REAL_TOPIC,
    group: `drain_${++groups}`,
    backlog: options.count('backlog'),
    seconds: options.number('seconds'),
    serverPids: system.serverPids
  })
}

async function receiveOnce(run: Run, system: Started, way: Way): Promise<Figures | undefined> {
  if (!system.ways.includes(way)) return undefined
  const { messages, seconds, mainThreadSeconds, clientSeconds, serverSeconds } = await receive(run, system, way)
  const microseconds = (total: number | undefined) => (total === undefined ? undefined : (total * 1e6) / messages)
  return {
    [RATE]: messages / seconds,
    'Main thread a message, µs': microseconds(mainThreadSeconds),
    [CLIENT_CPU]: microseconds(clientSeconds),
    [SERVER_CPU]: microseconds(serverSeconds)
  }
}

/** A JVM's rate looks steady long before it is: Apache's pair still gets faster after two million messages. */
async function warmUp(run: Run, title: string, system: Started): Promise<void> {
  const wanted = run.options.count('warmup-messages')
  // It compiles again when a handler of another kind appears, so it has to see them all.
  for (let received = 0, turn = 0; received < wanted; turn++) {
    received += (await receive(run, system, system.ways[turn % system.ways.length]!)).messages
    progress(`warm-up: ${received} of ${wanted} messages`)
  }
  await run.warmUp(title, async () => (await receiveOnce(run, system, 'json'))![RATE]!)
}

function systemOf(run: Run, title: string, { start, ways, needsWarmUp }: Installed): System<Started> {
  return {
    title,
    async start(owned) {
      const started = { ...(await start(run.options.count('backlog'), owned)), ways }
      if (needsWarmUp) await warmUp(run, title, started)
      return started
    },
    pausedPids: ({ pausedPids }) => pausedPids
  }
}

async function compare(run: Run): Promise<void> {
  checkRoom(gibOfMeasure({ seconds: 0 }))
  const chosen = new Map<string, Installed>()
  for (const name of run.options.list('systems', Object.keys(TITLES) as SystemName[])) {
    const installed = await run.install(TITLES[name], INSTALL[name])
    if (installed === undefined) continue
    run.note(`${TITLES[name]}: ${installed.versions}.`)
    chosen.set(TITLES[name], installed)
  }
  const systems = [...chosen].map(([title, installed]) => systemOf(run, title, installed))
  const measurements = Object.entries(WAYS).map(([way, name]) => ({
    name,
    measure: (system: Started) => receiveOnce(run, system, way as Way)
  }))
  await run.measure({ systems, measurements: chooseRows(measurements, run.options.text('rows')) })
}

export const drain: Scenario = {
  summary: 'A new group reads a backlog of 1 KiB of JSON from the page cache, in each usual way',
  options: {
    rounds: roundsOption(),
    seconds: secondsOption(1.5),
    warmup: warmupOption(30),
    'warmup-messages': { help: 'fewest that a JVM serves before that warm-up', default: 5_000_000, quick: 10_000 },
    backlog: { help: 'messages in the topic', default: 600_000, quick: 20_000 },
    systems: { help: 'the systems', default: Object.keys(TITLES).join() },
    rows: ROWS_OPTION
  },
  run: compare,
  report: tablesByFigure
}
