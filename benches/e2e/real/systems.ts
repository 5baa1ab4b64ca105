/** The columns of the comparison: a server, and the client that loads it. */
import { PEER_VERSION, peerClassPath } from '../../../__test__/interop/helpers/java-peer.js'
import { PATIENT_CLUSTER } from '../../../__test__/support/servers/patient-cluster.js'
import { Site } from '../../../__test__/support/servers/site.js'
import { freeLog } from '../disk.js'
import { hasLimit, startLimit } from '../limit/system.js'
import { Load } from '../load.js'
import { type BenchServer, createTopic, startApache, startNative, untilRouted } from '../servers.js'
import { installKafka, installNodeClient, startKafka } from './kafka.js'
import { REAL_TOPIC, type Row } from './rows.js'

/** The systems by their names on the command line, with their titles. */
export const TITLES = {
  ours: 'ours',
  limit: 'the limit',
  mixed: "ours on Apache's broker",
  apache: "Apache's pair",
  kafka: 'Kafka, Node.js',
  'kafka-java': 'Kafka, Java',
  replicated: 'ours, three nodes'
} as const

/** The name of a system. */
export type SystemName = keyof typeof TITLES

/** A running server. */
export interface Server extends AsyncDisposable {
  readonly pids: readonly number[]
  /** Those that are stopped while another system is measured. */
  readonly pausedPids: readonly number[]
  /** Lends `work` a load process. */
  withLoad<T>(work: (load: Load) => Promise<T>): Promise<T>
  /** For the rows with many topics or a namespace. */
  createTopics?(topics: readonly string[]): Promise<void>
  /** Gives back the disk space of what was sent. */
  free?(): Promise<unknown>
}

/** A system that is installed. */
export interface Installed {
  readonly versions: string
  /** `jvm` if its server or its client is one. */
  readonly kind: 'native' | 'jvm' | 'limit'
  has(row: Row): boolean
  start(): Promise<Server>
}

export const NODE = `Node.js ${process.version}`
export const APACHE = `Apache RocketMQ ${PEER_VERSION}`

/** In Node.js each row gets a new process: tracing is global, and V8 optimizes for the objects that it has seen. */
export function eachInNew(start: () => Load | Promise<Load>): Server['withLoad'] {
  return async work => {
    await using load = await start()
    return await work(load)
  }
}

/** A load process with our client. */
export const ourLoad = (nameServer: string): Promise<Load> => Load.start('ours', nameServer, REAL_TOPIC, 1)

async function createTopics(server: Parameters<typeof createTopic>[0], topics: readonly string[]): Promise<void> {
  await Promise.all(topics.map(topic => createTopic(server, topic)))
}

export async function withOurClient(
  server: BenchServer,
  startLoad: (nameServer: string) => Load | Promise<Load> = ourLoad
): Promise<Server> {
  await createTopic(server, REAL_TOPIC)
  return {
    get pids() {
      return server.pids
    },
    get pausedPids() {
      return server.pids
    },
    withLoad: eachInNew(async () => {
      await untilRouted(server, REAL_TOPIC)
      return startLoad(`127.0.0.1:${server.nameServerPort}`)
    }),
    createTopics: topics => createTopics(server, topics),
    free: () => freeLog(server, REAL_TOPIC, { backlog: 0, bodyBytes: 0 }),
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]()
  }
}

/** One JVM sends all rows, because it needs many seconds to compile its code. */
function withJvm(server: Omit<Server, 'pausedPids' | 'withLoad'>, load: Load, isReady = async () => {}): Server {
  return {
    ...server,
    pausedPids: [...server.pids, ...load.pids],
    withLoad: work => isReady().then(() => work(load)),
    async [Symbol.asyncDispose]() {
      await load[Symbol.asyncDispose]()
      await server[Symbol.asyncDispose]()
    }
  }
}

async function startApachesPair(): Promise<Server> {
  const server = await startApache()
  const common = await withOurClient(server)
  const load = await Load.start('apache', `127.0.0.1:${server.nameServerPort}`, REAL_TOPIC, 1)
  return withJvm(common, load, () => untilRouted(server, REAL_TOPIC))
}

async function startReplicated(): Promise<Server> {
  const cluster = (await Site.plan({ baseSettings: PATIENT_CLUSTER, settings: { traceTopicEnable: true } })).spawn()
  const createOnMaster = async (topics: readonly string[]) => {
    const { plan } = await cluster.master()
    await createTopics({ side: 'ours', brokerPort: plan.port, nameServerPort: plan.nameServerPort }, topics)
  }
  try {
    await createOnMaster([REAL_TOPIC])
  } catch (error) {
    await cluster[Symbol.asyncDispose]()
    throw error
  }
  return {
    pids: cluster.nodes.map(({ pid }) => pid),
    // A pause would cause an election.
    pausedPids: [],
    createTopics: createOnMaster,
    withLoad: eachInNew(() => ourLoad(cluster.nameServerAddress)),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]()
  }
}

const startMixed = async () => withOurClient(await startApache())
export const everyRow = () => true
const isOurs = (row: Row): boolean => row.kafkaJava === undefined
const isOnApache = (row: Row): boolean => isOurs(row) && !row.onlyOurs
const isInKafkaJava = (row: Row): boolean => !isOurs(row) || (row.kafkaCall !== undefined && !row.notInJava)

/** Each installs what its system needs, or rejects. */
export const INSTALL: Record<SystemName, () => Promise<Installed>> = {
  ours: async () => ({
    versions: NODE,
    kind: 'native',
    has: isOurs,
    start: async () => withOurClient(await startNative({ traceTopicEnable: true }))
  }),
  limit: async () => ({ versions: NODE, kind: 'limit', has: hasLimit, start: startLimit }),
  async mixed() {
    await peerClassPath()
    return { versions: `${NODE}, ${APACHE}`, kind: 'jvm', has: isOnApache, start: startMixed }
  },
  async apache() {
    await peerClassPath()
    return { versions: APACHE, kind: 'jvm', has: row => isOnApache(row) && !row.notInJava, start: startApachesPair }
  },
  async kafka() {
    const [{ classPath, version }, client] = [await installKafka(), await installNodeClient()]
    const start = async () => {
      const server = await startKafka(classPath)
      const withLoad = eachInNew(() => Load.kafka(client.directory, server.address))
      return { ...server, pausedPids: server.pids, withLoad }
    }
    return { versions: `${version}, ${client.version}`, kind: 'jvm', has: row => row.kafkaCall !== undefined, start }
  },
  async 'kafka-java'() {
    const { classPath, version } = await installKafka()
    const start = async () => {
      const server = await startKafka(classPath)
      return withJvm(server, Load.kafkaJava(classPath, server.address))
    }
    return { versions: version, kind: 'jvm', has: isInKafkaJava, start }
  },
  replicated: async () => ({ versions: NODE, kind: 'native', has: isOurs, start: startReplicated })
}
