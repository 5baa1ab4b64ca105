/** The results for real messages, in Markdown. */
import { figure, markdownTable } from '../../markdown-table.js'
import type { Comparison, Measured } from './compare.js'
import { EVENT, IN_FLIGHT, ROWS } from './rows.js'
import type { Saturation } from './saturate.js'
import type { Minute, Sustained } from './sustained.js'
import { type SystemName, TITLES } from './systems.js'

const NOTES: Partial<Record<SystemName, string>> = {
  apache: `Transactions are sent by ${IN_FLIGHT} threads.`,
  kafka:
    'acks=all. The rows with batches or 8 KiB are calls of 32 or 256 messages, which are compressed together; zlib is gzip.',
  'kafka-java': 'acks=all. In every row it makes batches of up to 256 KiB, and compresses those; zlib is gzip.',
  replicated: 'One replica group. The CPU of the server is that of all nodes.'
}

/** A rate without its failures would be half the truth. */
export function failures(title: string, rows: Record<string, readonly Saturation[]>): string[] {
  return Object.entries(rows).flatMap(([row, rounds]) => {
    const failed = rounds.reduce((sum, round) => sum + round.failed, 0)
    const error = rounds.find(round => round.firstError !== undefined)?.firstError?.split('\n')[0]
    return failed === 0 ? [] : [`- FAILED: ${failed} sends, ${title}, ${row}. ${error ?? ''}`]
  })
}

/** Medians over the rounds. */
export function comparisonReport({ columns, leftOut }: Comparison): string {
  const table = (title: string, value: (measured: Measured) => number | undefined) =>
    markdownTable(
      [title, ...columns.map(({ name }) => TITLES[name])],
      ROWS.map(({ name }) => [name, ...columns.map(({ rows }) => figure((rows[name] ?? []).map(value)))])
    )
  return [
    `Real messages of 1 KiB unless a row says otherwise, ${IN_FLIGHT} in flight\n`,
    table('Messages a second', ({ acked, seconds }) => acked / seconds),
    table('Client CPU a message, µs', ({ clientCpuUs }) => clientCpuUs),
    table('Server CPU a message, µs', ({ serverCpuUs }) => serverCpuUs),
    table('Event loop delay, p99 in ms', ({ loopDelayP99Ms }) => loopDelayP99Ms),
    ...columns.map(({ name, versions }) => `- ${TITLES[name]}: ${versions}. ${NOTES[name] ?? ''}`.trimEnd()),
    ...leftOut.map(({ name, reason }) => `- LEFT OUT: ${TITLES[name]}. ${reason}`),
    ...columns.flatMap(({ name, rows }) => failures(TITLES[name], rows)),
    ''
  ].join('\n')
}

const MINUTE_COLUMNS: Record<string, (minute: Minute) => number> = {
  'sent/s': ({ acked, seconds }) => acked / seconds,
  'consumed/s': ({ consumed, seconds }) => consumed / seconds,
  lag: ({ lag }) => lag,
  'producer waited, %': ({ waitedSeconds, seconds }) => (waitedSeconds / seconds) * 100,
  'worst loop p99, ms': ({ loopDelayP99Ms }) => loopDelayP99Ms,
  broker: ({ brokerResidentMb }) => brokerResidentMb,
  'of it anonymous': ({ brokerAnonymousMb }) => brokerAnonymousMb,
  producer: ({ producerResidentMb }) => producerResidentMb,
  consumer: ({ consumerResidentMb }) => consumerResidentMb,
  disk: ({ diskMb }) => diskMb,
  'log deleted': ({ deletedMb }) => deletedMb
}

/** A line for each minute. */
export function sustainedReport({ minutes, missed }: Sustained): string {
  const values = Object.values(MINUTE_COLUMNS)
  const rows = minutes.map((minute, index) => [String(index + 1), ...values.map(value => figure([value(minute)]))])
  const sum = (key: keyof Minute) => minutes.reduce((all, minute) => all + minute[key], 0).toLocaleString('en')
  return [
    `Sustained: ${EVENT.name}, ${IN_FLIGHT} in flight. Resident memory and disk use are in MiB, the highest of each minute.\n`,
    markdownTable(['Minute', ...Object.keys(MINUTE_COLUMNS)], rows),
    `${sum('acked')} acknowledged, ${sum('failed')} failed, ${missed.toLocaleString('en')} never consumed\n`
  ].join('\n')
}
