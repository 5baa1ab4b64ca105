/** The two servers as the driver sees them, both with the settings they ship with, apart from {@link UNSYNCED}. */
import { ApacheBroker, ApacheNameServer } from '../../__test__/interop/helpers/apache-server.js'
import { rawCommand, type RawAnswer } from '../../__test__/support/clients/raw-command.js'
import { NativeServer } from '../../__test__/support/servers/native-server.js'
import type { BrokerProperties } from '../../__test__/support/servers/server-process.js'
import { until } from '../../__test__/support/until.js'

/** The maker of a client or server. */
export type Side = 'ours' | 'apache'

/** A server under load. */
export interface BenchServer extends AsyncDisposable {
  readonly side: Side
  /** Process id of the broker. */
  readonly pid: number
  /** Those of all its processes. */
  readonly pids: readonly number[]
  readonly nameServerPort: number
  readonly brokerPort: number
  /** Where the broker keeps its data. */
  readonly storeDirectory: string
  /** Puts an empty server in its place. A JVM has no such method, because it would have to warm up again. */
  replace?(): Promise<void>
}

/** No rival waits for its disk before it acknowledges a send, so our broker does not either in a comparison. */
export const UNSYNCED = { flushDiskType: 'ASYNC_FLUSH' }

/** The heap that Apache's own scripts would give on a small machine. */
export const APACHE_BROKER_HEAP = ['-Xms2g', '-Xmx2g', '-Xmn1g', '-XX:+UseG1GC', '-XX:MaxDirectMemorySize=4g']
/**
 * Servers are paused while others are measured. After 120 s of that, Apache's name server would unregister its broker, and
 * have no routes until the next registration.
 */
export const SURVIVES_PAUSES = {
  scanNotActiveBrokerInterval: 86_400_000,
  serverChannelMaxIdleTimeSeconds: 0,
  clientChannelMaxIdleTimeSeconds: 0
}
const APACHE_BROKER_PROPERTIES = {
  enablePropertyFilter: true,
  timerWheelEnable: true,
  traceTopicEnable: true,
  ...SURVIVES_PAUSES
}
const UPDATE_AND_CREATE_TOPIC = 17
const GET_ROUTEINFO_BY_TOPIC = 105
const SEND_MESSAGE = 10
const QUEUES = 4

/** The settings of either broker for authentication and authorization, with this super user. */
export function aclWith(admin: { accessKey: string; secretKey: string }): BrokerProperties {
  const auth = 'org.apache.rocketmq.auth'
  return {
    authenticationEnabled: true,
    authenticationMetadataProvider: `${auth}.authentication.provider.LocalAuthenticationMetadataProvider`,
    authorizationEnabled: true,
    authorizationMetadataProvider: `${auth}.authorization.provider.LocalAuthorizationMetadataProvider`,
    innerClientAuthenticationCredentials: JSON.stringify(admin)
  }
}

/**
 * Our broker and name server, one process, as `rocketmq-native broker` starts them.
 *
 * @param main the command line of another checkout
 */
export async function startNative(own: BrokerProperties = {}, main?: string): Promise<BenchServer> {
  const properties = { ...UNSYNCED, ...own }
  let server = await NativeServer.start({ properties, main })
  return {
    side: 'ours',
    get pid() {
      return server.process.pid
    },
    get pids() {
      return [server.process.pid]
    },
    get storeDirectory() {
      return server.storeDirectory
    },
    nameServerPort: server.nameServerPort,
    brokerPort: server.port,
    async replace() {
      await server[Symbol.asyncDispose]()
      server = await NativeServer.start({ properties, main, replaces: server })
    },
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]()
  }
}

/** Apache's broker and name server, with the heaps Apache's own scripts would give on a small machine. */
export async function startApache(): Promise<BenchServer> {
  const nameServer = await ApacheNameServer.start(['-Xms256m', '-Xmx256m'], undefined, SURVIVES_PAUSES)
  return apacheServer(nameServer, await ApacheBroker.start(apacheOptions(nameServer.port)))
}

/** Apache's servers as the driver sees them. */
export function apacheServer(nameServer: ApacheNameServer, broker: ApacheBroker): BenchServer {
  return {
    side: 'apache',
    pid: broker.process.pid,
    pids: [broker.process.pid, nameServer.process.pid],
    nameServerPort: nameServer.port,
    brokerPort: broker.port,
    storeDirectory: broker.storeDirectory,
    async [Symbol.asyncDispose]() {
      await broker[Symbol.asyncDispose]()
      await nameServer[Symbol.asyncDispose]()
    }
  }
}

/** How Apache's broker is started for a measurement. */
export function apacheOptions(nameServerPort: number) {
  return { nameServerPort, heap: APACHE_BROKER_HEAP, benchmark: true, properties: APACHE_BROKER_PROPERTIES }
}

/** Creates a topic, by default with the four queues of an automatically created one, and waits for its route. */
export async function createTopic(
  server: Pick<BenchServer, 'side' | 'brokerPort' | 'nameServerPort'>,
  topic: string,
  queueCount = QUEUES
): Promise<void> {
  const queues = String(queueCount)
  const created = await rawCommand(server.brokerPort, UPDATE_AND_CREATE_TOPIC, {
    topic,
    defaultTopic: 'TBW102',
    readQueueNums: queues,
    writeQueueNums: queues,
    perm: '6',
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: '0',
    order: 'false'
  })
  if (created.code !== 0)
    throw new Error(`${server.side} refuses to create ${topic}: ${created.code} ${created.remark}`)
  await untilRouted(server, topic)
}

/** A broker of Apache's that was paused can lose its registration, and repeats it only every 30 s. */
export async function untilRouted(server: Pick<BenchServer, 'nameServerPort'>, topic: string): Promise<void> {
  const isRouted = async () => (await rawCommand(server.nameServerPort, GET_ROUTEINFO_BY_TOPIC, { topic })).code === 0
  await until(`route of ${topic}`, isRouted, { timeoutMs: 60_000 })
}

/** Sends one message to the topic `StartUp`. @param keys those of the message, none by default */
export function sendOne(brokerPort: number, keys?: string): Promise<RawAnswer> {
  const fields = {
    producerGroup: 'start_up',
    topic: 'StartUp',
    defaultTopic: 'TBW102',
    defaultTopicQueueNums: String(QUEUES),
    queueId: '0',
    sysFlag: '0',
    bornTimestamp: String(Date.now()),
    flag: '0',
    properties: keys === undefined ? '' : `KEYS\u0001${keys}\u0002`,
    reconsumeTimes: '0',
    unitMode: 'false',
    batch: 'false'
  }
  return rawCommand(brokerPort, SEND_MESSAGE, fields, Buffer.from('first'))
}

async function untilAcknowledged(port: number, startedAt: number): Promise<number> {
  const acknowledged = async () => (await sendOne(port)).code === 0
  await until('first acknowledged message', acknowledged, { everyMs: 1 })
  return performance.now() - startedAt
}

/** Milliseconds from the start of our process, with an empty store, to the first acknowledged message. */
export async function nativeStartUpMs(): Promise<number> {
  const startedAt = performance.now()
  await using server = await NativeServer.launch()
  return await untilAcknowledged(server.port, startedAt)
}

/** The same for Apache's broker, whose name server runs already. */
export async function apacheStartUpMs(): Promise<number> {
  await using nameServer = await ApacheNameServer.start()
  const startedAt = performance.now()
  await using broker = await ApacheBroker.launch(apacheOptions(nameServer.port))
  return await untilAcknowledged(broker.port, startedAt)
}
