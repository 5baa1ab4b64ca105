/** The run as text, within 120 columns. */
import type { Client } from './load.js'
import { SIDES } from './options.js'
import { type Results, middle, ofBroker, pairTitle, toApachesPair } from './results.js'
import type { Side } from './servers.js'
import { targetsOf } from './targets.js'

const COLUMNS: readonly (readonly [Client, Side])[] = [
  ['ours', 'ours'],
  ['ours', 'apache'],
  ['apache', 'ours'],
  ['apache', 'apache']
]

const ROWS: readonly (readonly [label: string, name: string])[] = [
  ['1,024 in flight, auto batch   msg/s', 'auto 1024 per s'],
  ['  CPU a message, client        us', 'auto 1024 client cpu us'],
  ['  of which main thread         us', 'auto 1024 main thread us'],
  ['  CPU a message, broker        us', 'auto 1024 broker cpu us'],
  ['8,192 in flight, auto batch   msg/s', 'auto 8192 per s'],
  ['  CPU a message, client        us', 'auto 8192 client cpu us'],
  ['  of which main thread         us', 'auto 8192 main thread us'],
  ['  CPU a message, broker        us', 'auto 8192 broker cpu us'],
  ['32 waiting, batches of 32   msg/s', 'waiting batches of 32 per s'],
  ['  CPU a message, client        us', 'waiting batches of 32 client cpu us'],
  ['  of which main thread         us', 'waiting batches of 32 main thread us'],
  ['  CPU a message, broker        us', 'waiting batches of 32 broker cpu us'],
  ['1,024 in flight, batches of 32 msg/s', 'batches of 32 per s'],
  ['  CPU a message, client        us', 'batches of 32 client cpu us'],
  ['  of which main thread         us', 'batches of 32 main thread us'],
  ['  CPU a message, broker        us', 'batches of 32 broker cpu us'],
  ['1,024 in flight, pipelined  msg/s', 'pipelined 1024 per s'],
  ['  CPU a message, client        us', 'pipelined 1024 client cpu us'],
  ['  of which main thread         us', 'pipelined 1024 main thread us'],
  ['  CPU a message, broker        us', 'pipelined 1024 broker cpu us'],
  ['64 in flight, pipelined     msg/s', 'pipelined 64 per s'],
  ['  CPU a message, client        us', 'pipelined 64 client cpu us'],
  ['  CPU a message, broker        us', 'pipelined 64 broker cpu us'],
  ['64 waiting senders          msg/s', 'send 64 per s'],
  ['  CPU a message, client        us', 'send 64 client cpu us'],
  ['  of which main thread         us', 'send 64 main thread us'],
  ['  CPU a message, broker        us', 'send 64 broker cpu us'],
  ['1 in flight                 msg/s', 'send 1 per s'],
  ['  latency p50                  us', 'send 1 p50 us'],
  ['  latency p99                  us', 'send 1 p99 us'],
  ['  latency p99.9                us', 'send 1 p999 us'],
  ['  CPU a message, client        us', 'send 1 client cpu us'],
  ['  CPU a message, broker        us', 'send 1 broker cpu us'],
  ['drain of a backlog          msg/s', 'drain per s'],
  ['  CPU a message, client        us', 'drain client cpu us'],
  ['  CPU a message, broker        us', 'drain broker cpu us']
]

const SERVER_ROWS: readonly (readonly [label: string, name: string])[] = [
  ['start to first ack            ms', 'start-up ms'],
  ['resident, idle                MB', 'idle resident mb'],
  ['  without mapped files        MB', 'idle anonymous mb'],
  ['CPU, idle       % of one core', 'idle cpu percent'],
  ['resident, after load          MB', 'loaded resident mb'],
  ['  without mapped files        MB', 'loaded anonymous mb']
]

function number(value: number | undefined): string {
  if (value === undefined || Number.isNaN(value)) return '-'
  const digits = value < 10 ? 2 : value < 100 ? 1 : 0
  return value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits })
}

function row(label: string, cells: readonly string[]): string {
  return label.padEnd(38) + cells.map(cell => cell.padStart(15)).join('')
}

function isMeasured({ samples }: Results, name: string): boolean {
  return samples.some(({ value }) => value[name] !== undefined)
}

function pairTable(results: Results): string[] {
  return [
    row('client', ['ours', 'ours', "Apache's", "Apache's", 'both ours /']),
    row('broker', ['ours', "Apache's", 'ours', "Apache's", "both Apache's"]),
    ...ROWS.filter(([, name]) => isMeasured(results, name)).map(([label, name]) => {
      const cells = COLUMNS.map(([client, server]) => number(middle(results, client, server, name)))
      return row(label, [...cells, `${number(toApachesPair(results, 'ours', 'ours', name))} x`])
    })
  ]
}

/** Apache's client for Node.js beside ours. */
function nodejsTable(results: Results): string[] {
  const columns = [['nodejs', 'apache'] as const, ...COLUMNS.slice(0, 2).toReversed()]
  const rows = ROWS.filter(([, name]) => !Number.isNaN(middle(results, 'nodejs', 'apache', name)))
  if (rows.length === 0) return []
  return [
    '',
    row('client', ['for Node.js', 'ours', 'ours']),
    row('broker', ["Apache's+proxy", "Apache's", 'ours']),
    ...rows.map(([label, name]) =>
      row(
        label,
        columns.map(([client, server]) => number(middle(results, client, server, name)))
      )
    )
  ]
}

function serverTable(results: Results): string[] {
  return [
    row('broker', ['ours', "Apache's"]),
    ...SERVER_ROWS.map(([label, name]) =>
      row(
        label,
        SIDES.map(side => number(ofBroker(results, side, name)))
      )
    )
  ]
}

function targetTable(results: Results): string[] {
  return targetsOf(results).map(({ what, goal, value, unit, met }) => {
    const measured = `${number(value)} ${unit}`
    return `${met ? 'met   ' : 'MISSED'}  ${what.padEnd(52)}${measured.padStart(14)}   goal: ${goal} ${unit}`
  })
}

/** A rate without its failures would be half the truth. */
function failures({ samples }: Results): string[] {
  return samples.flatMap(({ measurement, system, value }) => {
    const failed = value[`${measurement} failed`]
    return failed ? [`FAILED  ${failed} sends, ${system}, ${measurement}`] : []
  })
}

/** The tables of a run; the goals only when everything was measured. */
export function report(results: Results): string {
  const hasAllPairs = COLUMNS.every(([client, server]) => results.systems.includes(pairTitle(client, server)))
  const goals = hasAllPairs && results.options['sends'] === '' ? ['', ...targetTable(results)] : []
  return [
    'One acknowledged message a request, unless a row says otherwise',
    '',
    ...pairTable(results),
    ...nodejsTable(results),
    '',
    ...serverTable(results),
    ...goals,
    ...failures(results),
    ''
  ].join('\n')
}
