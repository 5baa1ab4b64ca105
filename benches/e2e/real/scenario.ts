/** Real messages on each system in turn, row by row. */
import { setTimeout as pause } from 'node:timers/promises'
import { barChart } from '../../runner/bar-chart.js'
import { roundsOption, secondsOption, warmupOption } from '../../runner/options.js'
import { ROWS_OPTION, chooseRows } from '../../runner/rows.js'
import type { Run } from '../../runner/run.js'
import type { Figures, Scenario, System } from '../../runner/scenario.js'
import { tablesByFigure } from '../../runner/tables.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import { cpuSecondsOfAll } from '../process-usage.js'
import { CLIENT_CPU, RATE, SERVER_CPU, type Started, measureRow, warmUp } from './measure.js'
import { AUTO_BATCH, EVENT, REAL_TOPIC, ROWS, type Row, isReadLater, topicsOf } from './rows.js'
import { rateOf } from './saturate.js'
import { INSTALL, type Server, type SystemName, TITLES } from './systems.js'

/** Unmeasured sends before each row, in which V8 compiles the client and a JVM the code that is special to the row. */
const LEAD_IN_SECONDS = { native: 1, jvm: 2, limit: 0.2 }
/** The files of a system, and what it keeps of each second: the rows that are not freed, on up to three nodes. */
const GIB_AT_START = 2
const GIB_A_SECOND = 0.5
/** A server is at rest when it uses less than this share of a core. */
const AT_REST = 0.3

const NOTES: Partial<Record<SystemName, string>> = {
  limit: 'The bytes of body, key, tag and properties from a socket to a file, acknowledged, with no protocol.',
  apache: 'Each transaction in flight has a thread.',
  kafka:
    'acks=all. The rows with batches or 8 KiB are calls of 32 or 256 messages, which are compressed together; zlib is gzip.',
  'kafka-java': 'acks=all. In every row it makes batches of up to 256 KiB, and compresses those; zlib is gzip.',
  replicated: 'One replica group. The CPU of the server is that of all nodes.'
}

/** Waits up to 5 s for the work that a row has left behind, such as commits. */
async function settle({ pids }: Server): Promise<void> {
  for (let tries = 0; tries < 20; tries++) {
    const before = cpuSecondsOfAll(pids)
    await pause(250)
    if (cpuSecondsOfAll(pids) - before < AT_REST * 0.25) return
  }
}

async function measure(run: Run, started: Started, row: Row): Promise<Figures | undefined> {
  const { installed, server } = started
  if (!installed.has(row)) return undefined
  if (row.topics !== undefined) await server.createTopics?.(topicsOf(row))
  if (row.namespace !== undefined) await server.createTopics?.([`${row.namespace}%${REAL_TOPIC}`])
  const leadIn = Math.min(LEAD_IN_SECONDS[installed.kind], run.options.number('seconds'))
  const { sent, perMessage } = await measureRow(run, started, row, leadIn)
  await (isReadLater(row) ? settle(server) : server.free?.())
  return {
    [RATE]: rateOf(sent),
    [CLIENT_CPU]: perMessage[CLIENT_CPU],
    'Main thread CPU a message, µs': sent.mainThreadSeconds && (sent.mainThreadSeconds / sent.acked) * 1e6,
    [SERVER_CPU]: perMessage[SERVER_CPU],
    'Event loop delay, p99 in ms': sent.loopDelayP99Ms
  }
}

async function compare(run: Run): Promise<void> {
  const { options } = run
  const rows = chooseRows(ROWS, options.text('rows'))
  const names = options.list('systems', Object.keys(TITLES) as SystemName[])
  const seconds = options.number('seconds')
  checkRoom(gibOfMeasure({ seconds }) + names.length * (GIB_AT_START + seconds * GIB_A_SECOND))
  // A JVM stays warm from round to round, unless a round would inherit the timers of the one before.
  const keepsJvms = !rows.some(isReadLater)
  const warmUpRows = rows.some(row => row.autoBatch) ? [EVENT, AUTO_BATCH] : [EVENT]

  const systems: System<Started>[] = []
  for (const name of names) {
    const title = TITLES[name]
    const installed = await run.install(title, INSTALL[name])
    if (installed === undefined) continue
    run.note(`${title}: ${installed.versions}. ${NOTES[name] ?? ''}`.trimEnd())
    systems.push({
      title,
      restarts: installed.kind !== 'jvm' || !keepsJvms,
      async start(owned) {
        const started = { title, installed, server: await installed.start() }
        owned.push(started.server)
        if (installed.kind === 'jvm') await warmUp(run, started, warmUpRows)
        return started
      },
      pausedPids: ({ server }) => server.pausedPids
    })
  }
  const measurements = rows.map(row => ({ name: row.name, measure: (started: Started) => measure(run, started, row) }))
  await run.measure({ systems, measurements })
}

function scenario(summary: string, systems: string): Scenario {
  return {
    summary,
    options: {
      rounds: roundsOption(),
      seconds: secondsOption(2),
      warmup: warmupOption(40),
      rows: ROWS_OPTION,
      systems: { help: `some of ${Object.keys(TITLES).join(', ')}`, default: systems }
    },
    run: compare,
    report: tablesByFigure,
    chart: results => barChart(results, RATE, 'Acknowledged messages a second', TITLES.limit)
  }
}

export const real = scenario(
  "Real messages beside Kafka, Apache's pair and the limit; 1 KiB and 1,024 in flight unless a row says otherwise",
  'ours,limit,kafka-java,kafka,mixed,apache'
)

export const replicated = scenario('The rows of real on one node and on three', 'ours,replicated')
