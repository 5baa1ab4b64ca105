import { parseArgs } from 'node:util'
import type { Client } from './load.js'
import { CLUSTER_NAMES, type ClusterName } from './production/compare.js'
import { type Row, rowsWith } from './real/rows.js'
import { type SystemName, TITLES } from './real/systems.js'
import type { Side } from './servers.js'

/** A part of a run: bare buffers on all pairs, the same with TLS, real messages on all systems, on clusters, or for minutes. */
export type Part = 'pairs' | 'secure' | 'real' | 'production' | 'sustained'

/** What a run does. */
export interface BenchOptions {
  /** Seconds of warm-up for each pair with a Java client or broker; `--warmup`, 25 by default, and 20 with `--real`. */
  readonly warmupSeconds: number
  /** Seconds of each measured send; `--seconds`, 5 by default, and 2 with `--real` or `--replicated`. */
  readonly seconds: number
  /** How often everything is measured; `--rounds`, 3 by default. */
  readonly rounds: number
  /** Messages of the backlog that is drained; `--backlog`, 1,000,000 by default. */
  readonly backlog: number
  /** Bytes of a body; `--bytes`, 128 by default. */
  readonly bodyBytes: number
  /** Seconds over which idle servers are watched; `--idle`, 10 by default. */
  readonly idleSeconds: number
  /** The clients; `--clients`, all by default. */
  readonly clients: readonly Client[]
  /** The brokers; `--brokers`, both by default. */
  readonly brokers: readonly Side[]
  /** Only the ways of sending with this in their names, without goals; `--sends`, all by default. */
  readonly sends: string
  /** What is run, in this order. */
  readonly parts: readonly Part[]
  /** The rows of real messages; `--rows`, all by default. */
  readonly rows: readonly Row[]
  /** The systems that get real messages; `--systems`. */
  readonly systems: readonly SystemName[]
  /** The clusters of the production row; `--clusters`, all by default. */
  readonly clusters: readonly ClusterName[]
  /** The length of the sustained run; `--minutes`, 10 by default. */
  readonly minutes: number
  /** Only to see it work; `--quick`. */
  readonly quick: boolean
}

const HELP = `Measures {our client, Apache's} x {our broker, Apache's}, interleaved, and rocketmq-client-nodejs through Apache's proxy
on Apache's broker; writes results/e2e-*.json. Then, unless --clients, --brokers or --sends is given, measures real messages
beside Apache's pair and Kafka, on one node and on secured clusters; writes results/real-*.json and production-*.json.

npm run bench -- [options]
  --rounds N       how often everything is measured   (3)
  --seconds N      of each measured send              (5; 2 with --real or --replicated)
  --warmup N       seconds, where a JVM is involved   (25; 20 with --real); a cluster repeats them while its rate rises
  --backlog N      messages to drain                  (1000000)
  --bytes N        of a body                          (128)
  --idle N         seconds to watch idle servers      (10)
  --quick          one short round, to see it work: ratios mean little
  --clients LIST   of ours, apache and nodejs         (ours,apache,nodejs)
  --brokers LIST   of ours and apache                 (ours,apache)
  --sends TEXT     only ways of sending with this in their names, such as batches
  --secure         only 64 waiting senders: plain, and with TLS and signatures
  --real           only real messages: keys, tags, properties, tracing, timers, transactions, compression
  --replicated     only real messages, on one node and on three: --real --systems ours,replicated
  --rows TEXT      only real messages with this in their names, such as autoBatch
  --systems LIST   of ours, mixed, apache, kafka, kafka-java and replicated, for real messages (all but replicated)
  --production     only three replicas with TLS, a user and a live consumer, with and without SYNC_FLUSH
  --clusters LIST  of ours, apache, kafka and librdkafka, for --production (all)
  --sustained      only real messages with a live consumer and retention; writes results/sustained-*.json
  --minutes N      of the sustained run               (10)
`

const SIDES: readonly Side[] = ['ours', 'apache']
const CLIENTS: readonly Client[] = [...SIDES, 'nodejs']
const QUICK = { rounds: '1', seconds: '1', warmup: '3', backlog: '100000', idle: '2', minutes: '0.5' }
const FULL = { rounds: '3', seconds: '5', warmup: '25', backlog: '1000000', idle: '10', minutes: '10' }
/** Real messages have some forty measurements a round. */
const REAL = { ...FULL, seconds: '2', warmup: '20' }

/** The items of a comma-separated option. @throws Error for one that is not among `all` */
export function listed<T extends string>(name: string, text: string, all: readonly T[]): T[] {
  return text.split(',').map(given => {
    const found = all.find(each => each === given)
    if (found === undefined) throw new Error(`--${name} must list some of ${all.join(', ')}, not ${text}`)
    return found
  })
}

/** The value of a numeric option. @throws Error unless it is above 0 */
export function positive(name: string, text: string): number {
  const value = Number(text)
  if (!(value > 0)) throw new Error(`--${name} must be a number above 0, not ${text}`)
  return value
}

/** Reads the command line; prints the help and exits when that is asked for. */
export function readBenchOptions(): BenchOptions {
  const text = { type: 'string' } as const
  const flag = { type: 'boolean' } as const
  const { values } = parseArgs({
    options: {
      rounds: text,
      seconds: text,
      warmup: text,
      backlog: text,
      bytes: text,
      idle: text,
      quick: flag,
      secure: flag,
      clients: text,
      brokers: text,
      sends: text,
      real: flag,
      replicated: flag,
      rows: text,
      systems: text,
      production: flag,
      clusters: text,
      sustained: flag,
      minutes: text,
      help: flag
    }
  })
  if (values.help) {
    process.stdout.write(HELP)
    process.exit(0)
  }
  const real = values.real === true || values.replicated === true
  const only: Part[] = []
  if (values.secure) only.push('secure')
  if (real) only.push('real')
  if (values.production) only.push('production')
  if (values.sustained) only.push('sustained')
  const isNarrowed = (values.clients ?? values.brokers ?? values.sends) !== undefined
  const usual: Part[] = isNarrowed ? ['pairs'] : ['pairs', 'real', 'production']
  const given = {
    ...(values.quick ? QUICK : real ? REAL : FULL),
    rows: '',
    systems: values.replicated ? 'ours,replicated' : 'ours,mixed,apache,kafka,kafka-java',
    clusters: CLUSTER_NAMES.join(),
    bytes: '128',
    clients: CLIENTS.join(),
    brokers: SIDES.join(),
    sends: '',
    ...values
  }
  return {
    warmupSeconds: positive('warmup', given.warmup),
    seconds: positive('seconds', given.seconds),
    rounds: positive('rounds', given.rounds),
    backlog: positive('backlog', given.backlog),
    bodyBytes: positive('bytes', given.bytes),
    idleSeconds: positive('idle', given.idle),
    clients: listed('clients', given.clients, CLIENTS),
    brokers: listed('brokers', given.brokers, SIDES),
    sends: given.sends,
    parts: only.length > 0 ? only : usual,
    rows: rowsWith(given.rows),
    systems: listed('systems', given.systems, Object.keys(TITLES) as SystemName[]),
    clusters: listed('clusters', given.clusters, CLUSTER_NAMES),
    minutes: positive('minutes', given.minutes),
    quick: given.quick === true
  }
}
