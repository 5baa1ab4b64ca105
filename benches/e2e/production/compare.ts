/** The production row: three replicas, TLS, a user, and a live consumer that parses each message. */
import { PEER_VERSION, peerClassPath } from '../../../__test__/interop/helpers/java-peer.js'
import { until } from '../../../__test__/interop/helpers/until.js'
import { reasonOf } from '../../install-programs.js'
import { warmMemory } from '../../warm-memory.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import type { Load } from '../load.js'
import type { BenchOptions } from '../options.js'
import { cpuSecondsOfAll } from '../process-usage.js'
import { progress } from '../progress.js'
import { installKafka } from '../real/kafka.js'
import { requestFor } from '../real/messages.js'
import { LARGE_BATCHES, REAL_TOPIC } from '../real/rows.js'
import type { Saturation } from '../real/saturate.js'
import { startApaches } from './apache.js'
import { type ClusterSystem, type Flush, GROUP } from './cluster.js'
import { startKafkas } from './kafka.js'
import { startOurs } from './ours.js'

/** Each installs what its system needs, or rejects. */
const INSTALL = {
  ours: async () => ({ versions: `Node.js ${process.version}`, hasJvm: false, start: startOurs }),
  async apache() {
    await peerClassPath()
    return { versions: `Apache RocketMQ ${PEER_VERSION}`, hasJvm: true, start: startApaches }
  },
  async kafka() {
    const { classPath, version } = await installKafka()
    return { versions: version, hasJvm: true, start: (flush, owned) => startKafkas(classPath, flush, owned) }
  }
} satisfies Record<string, () => Promise<ClusterSystem>>

/** The name of a cluster on the command line. */
export type ClusterName = keyof typeof INSTALL
export const CLUSTER_NAMES = Object.keys(INSTALL) as ClusterName[]
export const FLUSHES: readonly Flush[] = ['ASYNC_FLUSH', 'SYNC_FLUSH']

const NATIVE_WARMUP_SECONDS = 3

/** One cluster in one round. Its `seconds` end when the consumer has the last message. */
export interface Delivered extends Saturation {
  readonly producerCpuUs: number
  readonly consumerCpuUs: number
  readonly serverCpuUs: number
}

/** All that the production row measured. */
export interface Production {
  readonly columns: { name: ClusterName; versions: string; rounds: Record<Flush, Delivered[]> }[]
  /** The systems that could not be installed. */
  readonly leftOut: { readonly name: ClusterName; readonly reason: string }[]
}

/** Sends for so many seconds, and waits until the consumer has as many messages as were acknowledged. */
async function deliver(producer: Load, consumer: Load, seconds: number): Promise<Saturation> {
  const [before, start] = [await consumer.followed(), performance.now()]
  const sent = await producer.saturate(seconds)
  const hasAll = async () => (await consumer.followed()) - before >= sent.acked
  await until(`the consumer has ${sent.acked} messages`, hasAll, { everyMs: 10, timeoutMs: 120_000 })
  return { ...sent, seconds: (performance.now() - start) / 1_000 }
}

/** A cluster cannot be paused without an election, so each measurement starts its own. */
async function measure(system: ClusterSystem, flush: Flush, options: BenchOptions): Promise<Delivered> {
  const warmupSeconds = Math.min(options.warmupSeconds, system.hasJvm ? Infinity : NATIVE_WARMUP_SECONDS)
  checkRoom(gibOfMeasure({ seconds: warmupSeconds + options.seconds }))
  const owned: AsyncDisposable[] = []
  try {
    const cluster = await system.start(flush, owned)
    await using producer = await cluster.load()
    await using consumer = await cluster.load()
    await Promise.all([
      producer.prepare(requestFor(LARGE_BATCHES)),
      consumer.follow({ topic: REAL_TOPIC, group: GROUP, parses: true })
    ])
    await deliver(producer, consumer, warmupSeconds)
    if (!options.quick) warmMemory()
    const cpu = () => [producer, consumer, cluster].map(({ pids }) => cpuSecondsOfAll(pids))
    const before = cpu()
    const sent = await deliver(producer, consumer, options.seconds)
    const [producerCpuUs, consumerCpuUs, serverCpuUs] = cpu().map((now, at) => ((now - before[at]!) / sent.acked) * 1e6)
    return { ...sent, producerCpuUs: producerCpuUs!, consumerCpuUs: consumerCpuUs!, serverCpuUs: serverCpuUs! }
  } finally {
    for (const each of owned.toReversed()) await each[Symbol.asyncDispose]()
  }
}

/** Measures the chosen clusters in turn, with both kinds of flush. */
export async function compareClusters(options: BenchOptions): Promise<Production> {
  const { columns, leftOut }: Production = { columns: [], leftOut: [] }
  const systems: ClusterSystem[] = []
  for (const name of options.clusters) {
    try {
      const system = await INSTALL[name]()
      systems.push(system)
      columns.push({ name, versions: system.versions, rounds: { ASYNC_FLUSH: [], SYNC_FLUSH: [] } })
    } catch (error) {
      leftOut.push({ name, reason: reasonOf(error) })
      progress(`${name} is left out: ${reasonOf(error)}`)
    }
  }
  for (let round = 1; round <= options.rounds; round++) {
    for (const flush of FLUSHES) {
      for (const [index, { name, rounds }] of columns.entries()) {
        progress(`production, round ${round} of ${options.rounds}: ${name} with ${flush}`)
        const delivered = await measure(systems[index]!, flush, options)
        rounds[flush].push(delivered)
        progress(`${(delivered.acked / delivered.seconds).toFixed(0)} msg/s`)
      }
    }
  }
  return { columns, leftOut }
}
