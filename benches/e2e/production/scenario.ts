/** The production row: three replicas, TLS, a user, and a live consumer that parses each message. */
import { PEER_VERSION, peerClassPath } from '../../../__test__/interop/helpers/java-peer.js'
import { until } from '../../../__test__/support/until.js'
import { roundsOption, secondsOption, warmupOption } from '../../runner/options.js'
import { withOwned } from '../../runner/owned.js'
import type { Run } from '../../runner/run.js'
import type { Figures, Scenario, System } from '../../runner/scenario.js'
import { tablesByMeasurement } from '../../runner/tables.js'
import { warmMemory } from '../../warm-memory.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import { Load } from '../load.js'
import { cpuSecondsOfAll } from '../process-usage.js'
import { installKafka } from '../real/kafka.js'
import { requestFor } from '../real/messages.js'
import { LARGE_BATCHES, REAL_TOPIC } from '../real/rows.js'
import { type Saturation, noteFailures, rateOf } from '../real/saturate.js'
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
type ClusterName = keyof typeof INSTALL
const CLUSTER_NAMES = Object.keys(INSTALL) as ClusterName[]
const FLUSHES: readonly Flush[] = ['ASYNC_FLUSH', 'SYNC_FLUSH']

const TITLES: Record<ClusterName, string> = {
  ours: 'ours',
  apache: "Apache's pair",
  kafka: "Kafka, Java's client",
  librdkafka: 'Kafka, node-rdkafka'
}

const NOTES: Record<ClusterName, string> = {
  ours: 'Default settings.',
  apache:
    'Controller mode, allAckInSyncStateSet, larger pulls and replication frames. It replicates without TLS, and its rounds are not interleaved.',
  kafka: 'acks=all, min.insync.replicas=2. SYNC_FLUSH is log.flush.interval.messages=1.',
  librdkafka: "The brokers are set up as for Java's client. linger.ms=100."
}

/** Unmeasured sends before each measurement, in which V8 compiles our client and a JVM recovers from its pause. */
const LEAD_IN_SECONDS = 3
/** The page cache that a second of sends takes at most, on three nodes. */
const WARM_GIB_A_SECOND = 0.3
/** Five JVMs on few cores need minutes to compile their code. In short windows, that rise would pass for steady. */
const WARM_UP_WINDOW_SECONDS = 8

interface Contender {
  readonly title: string
  readonly system: ClusterSystem
}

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

async function measure(run: Run, title: string, running: Running): Promise<Figures> {
  const seconds = run.options.number('seconds')
  checkRoom(gibOfMeasure({ seconds: LEAD_IN_SECONDS + seconds }))
  await deliver(running, Math.min(LEAD_IN_SECONDS, seconds))
  if (!run.options.quick) warmMemory(seconds * WARM_GIB_A_SECOND)
  const cpu = () => [running.cluster, running.producer, running.consumer].map(({ pids }) => cpuSecondsOfAll(pids))
  const before = cpu()
  const sent = await deliver(running, seconds)
  const [servers, producer, consumer] = cpu().map((now, at) => ((now - before[at]!) / sent.acked) * 1e6)
  noteFailures(run, title, sent)
  await running.cluster.free?.()
  return {
    'Messages a second': rateOf(sent),
    'CPU of all servers, µs': servers,
    'CPU of the producer, µs': producer,
    'CPU of the consumer, µs': consumer
  }
}

interface Started {
  readonly pids: readonly number[]
  measure(): Promise<Figures>
}

function systemOf(run: Run, { title, system }: Contender, flush: Flush): System<Started> {
  const what = `${title} with ${flush}`
  if (system.turns === 'restarted') {
    // A pause would cause an election, so the cluster runs only while it is measured.
    const startAndMeasure = () =>
      withOwned(async owned => measure(run, what, await startWithClients(system, flush, owned)))
    return { title, start: () => ({ pids: [], measure: startAndMeasure }) }
  }
  return {
    title,
    async start(owned) {
      const running = await startWithClients(system, flush, owned)
      const window = async (seconds: number) => {
        checkRoom(gibOfMeasure({ seconds }))
        const sent = await deliver(running, seconds)
        await running.cluster.free?.()
        return rateOf(sent)
      }
      await run.warmUp(what, window, WARM_UP_WINDOW_SECONDS)
      const pids = [...running.cluster.pids, ...running.producer.pids, ...running.consumer.pids]
      return { pids, measure: () => measure(run, what, running) }
    },
    pausedPids: ({ pids }) => pids
  }
}

async function compareClusters(run: Run): Promise<void> {
  const flushes = run.options.list('flush', FLUSHES)
  const contenders: Contender[] = []
  for (const name of run.options.list('clusters', CLUSTER_NAMES)) {
    const title = TITLES[name]
    const system = await run.install<ClusterSystem>(title, INSTALL[name])
    if (system === undefined) continue
    run.note(`${title}: ${system.versions}. ${NOTES[name]}`)
    contenders.push({ title, system })
  }
  const interleaved = contenders.filter(({ system }) => system.turns !== 'alone')
  const alone = contenders.filter(({ system }) => system.turns === 'alone')
  for (const flush of flushes) {
    for (const together of [interleaved, ...alone.map(each => [each])]) {
      await run.measure({
        systems: together.map(contender => systemOf(run, contender, flush)),
        measurements: [{ name: flush, measure: started => started.measure() }]
      })
    }
  }
}

export const production: Scenario = {
  summary: `Three replicas, TLS, a user, and a live consumer that parses each message; ${LARGE_BATCHES.name}`,
  options: {
    rounds: roundsOption(),
    seconds: secondsOption(5),
    warmup: warmupOption(200),
    clusters: { help: 'the systems', default: CLUSTER_NAMES.join() },
    flush: { help: 'the kinds of flush', default: FLUSHES.join() }
  },
  run: compareClusters,
  report: tablesByMeasurement
}
