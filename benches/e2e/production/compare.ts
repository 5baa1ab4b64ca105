/** The production row: three replicas, TLS, a user, and a live consumer that parses each message. */
import { PEER_VERSION, peerClassPath } from '../../../__test__/interop/helpers/java-peer.js'
import { until } from '../../../__test__/interop/helpers/until.js'
import { reasonOf } from '../../install-programs.js'
import { warmMemory } from '../../warm-memory.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import { Load } from '../load.js'
import type { BenchOptions } from '../options.js'
import { whilePaused } from '../paused.js'
import { cpuSecondsOfAll } from '../process-usage.js'
import { progress } from '../progress.js'
import { installKafka } from '../real/kafka.js'
import { requestFor } from '../real/messages.js'
import { LARGE_BATCHES, REAL_TOPIC } from '../real/rows.js'
import type { Saturation } from '../real/saturate.js'
import { startApaches } from './apache.js'
import { type Cluster, type ClusterSystem, type Flush, GROUP } from './cluster.js'
import { startKafkas } from './kafka.js'
import { installLibrdkafka } from './librdkafka.js'
import { startOurs } from './ours.js'

/** Each installs what its system needs, or rejects. */
const INSTALL = {
  ours: async () => ({ versions: `Node.js ${process.version}`, turns: 'restarted', start: startOurs }),
  async apache() {
    await peerClassPath()
    return { versions: `Apache RocketMQ ${PEER_VERSION}`, turns: 'alone', start: startApaches }
  },
  async kafka() {
    const { classPath, version } = await installKafka()
    const client = Load.kafkaJava.bind(Load, classPath)
    return { versions: version, turns: 'paused', start: (flush, owned) => startKafkas(classPath, client, flush, owned) }
  },
  async librdkafka() {
    const [{ classPath, version }, { directory, versions }] = [await installKafka(), await installLibrdkafka()]
    const client = Load.librdkafka.bind(Load, directory)
    return {
      versions: `${version}, ${versions}`,
      turns: 'paused',
      start: (flush, owned) => startKafkas(classPath, client, flush, owned)
    }
  }
} satisfies Record<string, () => Promise<ClusterSystem>>

/** The name of a cluster on the command line. */
export type ClusterName = keyof typeof INSTALL
export const CLUSTER_NAMES = Object.keys(INSTALL) as ClusterName[]
export const FLUSHES: readonly Flush[] = ['ASYNC_FLUSH', 'SYNC_FLUSH']

/** Unmeasured sends before each measurement, in which V8 compiles our client and a JVM recovers from its pause. */
const LEAD_IN_SECONDS = 3
/** The page cache that a second of sends takes at most, on three nodes. */
const WARM_GIB_A_SECOND = 0.3
const MAX_WARMUP_STEPS = 8
const STILL_RISING = 1.1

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

interface Contender {
  readonly system: ClusterSystem
  readonly column: Production['columns'][number]
}

export const rateOf = ({ acked, seconds }: Saturation): number => acked / seconds

/** Sends for so many seconds, and waits until the consumer has as many messages as were acknowledged. */
async function deliver({ producer, consumer }: Running, seconds: number): Promise<Saturation> {
  const [before, start] = [await consumer.followed(), performance.now()]
  const sent = await producer.saturate(seconds)
  const hasAll = async () => (await consumer.followed()) - before >= sent.acked
  await until(`the consumer has ${sent.acked} messages`, hasAll, { everyMs: 10, timeoutMs: 120_000 })
  return { ...sent, seconds: (performance.now() - start) / 1_000 }
}

/** A cluster with its clients. */
interface Running {
  readonly cluster: Cluster
  readonly producer: Load
  readonly consumer: Load
}

async function startWithClients(system: ClusterSystem, flush: Flush, owned: AsyncDisposable[]): Promise<Running> {
  const cluster = await system.start(flush, owned)
  const [producer, consumer] = [await cluster.load(), await cluster.load()]
  owned.push(producer, consumer)
  await Promise.all([
    producer.prepare(requestFor(LARGE_BATCHES)),
    consumer.follow({ topic: REAL_TOPIC, group: GROUP, parses: true })
  ])
  return { cluster, producer, consumer }
}

/** Five JVMs on few cores need minutes to compile their code, so this goes on while the rate still rises. */
async function warmUp(running: Running, { warmupSeconds, quick }: BenchOptions): Promise<void> {
  for (let best = 0, step = 0; step < (quick ? 1 : MAX_WARMUP_STEPS); step++) {
    checkRoom(gibOfMeasure({ seconds: warmupSeconds }))
    const rate = rateOf(await deliver(running, warmupSeconds))
    progress(`warm-up: ${rate.toFixed(0)} msg/s`)
    if (rate < best * STILL_RISING) return
    best = rate
  }
}

async function measure(running: Running, { seconds, quick }: BenchOptions): Promise<Delivered> {
  checkRoom(gibOfMeasure({ seconds: LEAD_IN_SECONDS + seconds }))
  await deliver(running, Math.min(LEAD_IN_SECONDS, seconds))
  if (!quick) warmMemory(seconds * WARM_GIB_A_SECOND)
  const cpu = () => [running.producer, running.consumer, running.cluster].map(({ pids }) => cpuSecondsOfAll(pids))
  const before = cpu()
  const sent = await deliver(running, seconds)
  const [producerCpuUs, consumerCpuUs, serverCpuUs] = cpu().map((now, at) => ((now - before[at]!) / sent.acked) * 1e6)
  return { ...sent, producerCpuUs: producerCpuUs!, consumerCpuUs: consumerCpuUs!, serverCpuUs: serverCpuUs! }
}

async function withOwned<T>(work: (owned: AsyncDisposable[]) => Promise<T>): Promise<T> {
  const owned: AsyncDisposable[] = []
  try {
    return await work(owned)
  } finally {
    for (const each of owned.toReversed()) await each[Symbol.asyncDispose]()
  }
}

/** Interleaves the rounds of these systems. */
async function measureRounds(contenders: readonly Contender[], flush: Flush, options: BenchOptions): Promise<void> {
  const warm = new Map<ClusterSystem, Running>()
  const alone = <T>(system: ClusterSystem, work: () => Promise<T>) => {
    const others = [...warm].filter(([other]) => other !== system).map(([, running]) => running)
    const pids = others.flatMap(({ cluster, producer, consumer }) =>
      [cluster.pids, producer.pids, consumer.pids].flat()
    )
    return whilePaused(pids, work)
  }
  await withOwned(async jvms => {
    for (const { system, column } of contenders.filter(each => each.system.turns !== 'restarted')) {
      progress(`start and warm-up: ${column.name} with ${flush}`)
      warm.set(system, await alone(system, () => startWithClients(system, flush, jvms)))
      await alone(system, () => warmUp(warm.get(system)!, options))
    }
    for (let round = 1; round <= options.rounds; round++) {
      for (const { system, column } of contenders) {
        const delivered = await alone(system, () =>
          withOwned(async owned => measure(warm.get(system) ?? (await startWithClients(system, flush, owned)), options))
        )
        column.rounds[flush].push(delivered)
        progress(`round ${round} of ${options.rounds}: ${column.name}, ${flush}, ${rateOf(delivered).toFixed(0)} msg/s`)
      }
    }
  })
}

/** Measures the chosen clusters in turn, with both kinds of flush. */
export async function compareClusters(options: BenchOptions): Promise<Production> {
  const contenders: Contender[] = []
  const leftOut: Production['leftOut'] = []
  for (const name of options.clusters) {
    try {
      const system = await INSTALL[name]()
      contenders.push({
        system,
        column: { name, versions: system.versions, rounds: { ASYNC_FLUSH: [], SYNC_FLUSH: [] } }
      })
    } catch (error) {
      leftOut.push({ name, reason: reasonOf(error) })
      progress(`${name} is left out: ${reasonOf(error)}`)
    }
  }
  const interleaved = contenders.filter(({ system }) => system.turns !== 'alone')
  const series = [interleaved, ...contenders.filter(each => !interleaved.includes(each)).map(each => [each])]
  for (const flush of FLUSHES) {
    for (const together of series) await measureRounds(together, flush, options)
  }
  return { columns: contenders.map(({ column }) => column), leftOut }
}
