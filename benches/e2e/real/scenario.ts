/** Real messages on each system in turn, row by row. */
import { barChart } from '../../runner/bar-chart.js'
import { roundsOption, secondsOption, warmupOption } from '../../runner/options.js'
import { ROWS_OPTION, chooseRows } from '../../runner/rows.js'
import type { Run } from '../../runner/run.js'
import type { Scenario, System } from '../../runner/scenario.js'
import { tablesByFigure } from '../../runner/tables.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import { RATE, type Started, figuresOfRow, warmUp } from './measure.js'
import { AUTO_BATCH, EVENT, ROWS, isReadLater } from './rows.js'
import { INSTALL, type SystemName, TITLES } from './systems.js'

/** The files of a system, and what it keeps of each second: the rows that are not freed, on up to three nodes. */
const GIB_AT_START = 2
const GIB_A_SECOND = 0.5

const NOTES: Partial<Record<SystemName, string>> = {
  limit: 'The bytes of body, key, tag and properties from a socket to a file, acknowledged, with no protocol.',
  apache: 'Each transaction in flight has a thread.',
  kafka:
    'acks=all. The rows with batches or 8 KiB are calls of 32 or 256 messages, which are compressed together; zlib is gzip.',
  'kafka-java':
    'acks=all, and no flushes. It makes batches of up to 256 KiB, and compresses those; zlib is gzip. The tuned row has ' +
    'batch.size=1000000, send.buffer.bytes=-1 and 8,192 in flight.',
  replicated: 'One replica group. The CPU of the server is that of all nodes.'
}

async function compare(run: Run): Promise<void> {
  const { options } = run
  const rows = chooseRows(ROWS, options.text('rows'))
  const names = options.list('systems', Object.keys(TITLES) as SystemName[])
  const seconds = options.number('seconds')
  // A JVM stays warm from round to round, unless a round would inherit the timers of the one before.
  const keepsJvms = !rows.some(isReadLater)
  const keptSeconds = keepsJvms && !names.includes('replicated') ? 0 : seconds
  checkRoom(gibOfMeasure({ seconds }) + names.length * (GIB_AT_START + keptSeconds * GIB_A_SECOND))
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
  const measurements = rows.map(row => ({
    name: row.name,
    measure: (started: Started) => figuresOfRow(run, started, row)
  }))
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
