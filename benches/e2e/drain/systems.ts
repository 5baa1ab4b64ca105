/** The columns of the comparison: a server with a backlog, and the consumer that reads it. */
import { join } from 'node:path'
import { peerClassPath } from '../../../__test__/interop/helpers/java-peer.js'
import { LineProcess } from '../../../__test__/support/line-process.js'
import { installPackages } from '../../install-packages.js'
import { natsServer } from '../../install-programs.js'
import { startJetStreamServer } from '../../workloads/systems.js'
import { OURS, type Version } from '../compare/versions.js'
import { Load } from '../load.js'
import { NATS_CLIENT } from '../node-clients/systems.js'
import { installKafka, installNodeClient, startKafka } from '../real/kafka.js'
import { requestFor } from '../real/messages.js'
import { REAL_TOPIC, type Row } from '../real/rows.js'
import { APACHE, NODE, ourLoad } from '../real/systems.js'
import { type BenchServer, createTopic, startApache, startNative, untilRouted } from '../servers.js'
import { type ReceiveRequest, type Received, WAYS, type Way } from './ways.js'

export const TITLES = {
  ours: 'ours',
  kafka: '@platformatic/kafka',
  nats: '@nats-io/jetstream',
  apache: "Apache's pair"
} as const

export type SystemName = keyof typeof TITLES

/** A consumer that works only during its turns. */
interface Consumer extends AsyncDisposable {
  readonly pid: number
  readonly isNode: boolean
  receive(request: ReceiveRequest): Promise<Received>
}

/** A running server that has the backlog. */
export interface Filled {
  readonly serverPids: readonly number[]
  /** Those that are stopped while another system is measured. */
  readonly pausedPids: readonly number[]
  startConsumer(): Promise<Consumer>
}

export interface Installed {
  readonly versions: string
  /** Whether its server or its client is a JVM. */
  readonly needsWarmUp: boolean
  readonly ways: readonly Way[]
  /** Adds all that must be stopped to `owned`. */
  start(backlog: number, owned: AsyncDisposable[]): Promise<Filled>
}

const FILL_ROW: Row = { name: 'the backlog', shape: 'ordered', kafkaCall: 512, natsBatch: 256 }
const FILL_WINDOW_SECONDS = 0.5
const RIVALS_WAYS: readonly Way[] = ['handler', 'fields', 'json', 'awaited', 'loop']

/** Sends at least `backlog` messages, and ends the load. */
async function fill(started: Load, backlog: number): Promise<void> {
  await using load = started
  await load.prepare(requestFor(FILL_ROW))
  let stored = 0
  while (stored < backlog) {
    const { acked, firstError } = await load.saturate(FILL_WINDOW_SECONDS)
    if (acked === 0) throw new Error(`the server takes no messages: ${firstError}`)
    stored += acked
  }
}

async function fillBroker(server: BenchServer, backlog: number, owned: AsyncDisposable[]): Promise<string> {
  owned.push(server)
  const nameServer = `127.0.0.1:${server.nameServerPort}`
  await createTopic(server, REAL_TOPIC)
  await fill(await ourLoad(nameServer), backlog)
  return nameServer
}

/** In Node.js each measurement gets a new process: tracing is global, and V8 optimizes for what it has seen. */
function withNodeConsumer(serverPids: readonly number[], program: string, args: string[]): Filled {
  async function startConsumer(): Promise<Consumer> {
    const consumer = new LineProcess(program, process.execPath, [join(__dirname, program), ...args])
    return {
      pid: consumer.pid,
      isNode: true,
      receive: request => consumer.ask('receive', request),
      [Symbol.asyncDispose]: () => consumer[Symbol.asyncDispose]()
    }
  }
  return { serverPids, pausedPids: serverPids, startConsumer }
}

export function ourPair({ library, main }: Version): Installed {
  return {
    versions: `the broker on ${NODE}`,
    needsWarmUp: false,
    ways: Object.keys(WAYS) as Way[],
    async start(backlog, owned) {
      const server = await startNative({}, main)
      const nameServer = await fillBroker(server, backlog, owned)
      return withNodeConsumer(server.pids, 'our-consumer.js', [library, nameServer])
    }
  }
}

async function startApachesPair(backlog: number, owned: AsyncDisposable[]): Promise<Filled> {
  const server = await startApache()
  // One JVM serves all measurements, so that it stays warm.
  const load = await Load.start('apache', await fillBroker(server, backlog, owned), REAL_TOPIC, 1)
  owned.push(load)
  async function startConsumer(): Promise<Consumer> {
    await untilRouted(server, REAL_TOPIC)
    return {
      pid: load.pids[0]!,
      isNode: false,
      receive: request => load.receive(request),
      [Symbol.asyncDispose]: () => load.stopReceiving()
    }
  }
  return { serverPids: server.pids, pausedPids: [...server.pids, ...load.pids], startConsumer }
}

/** Each installs what its system needs, or rejects. */
export const INSTALL: Record<SystemName, () => Promise<Installed>> = {
  ours: async () => ourPair(OURS),

  async kafka() {
    const [{ classPath, version }, client] = [await installKafka(), await installNodeClient()]
    const start: Installed['start'] = async (backlog, owned) => {
      const server = await startKafka(classPath)
      owned.push(server)
      await fill(Load.kafka(client.directory, server.address), backlog)
      return withNodeConsumer(server.pids, 'kafka-consumer.js', [client.directory, server.address])
    }
    const versions = `${version}, ${client.version}`
    return { versions, needsWarmUp: true, ways: RIVALS_WAYS, start }
  },

  async nats() {
    const [program, directory] = [await natsServer(), await installPackages(NATS_CLIENT)]
    const start: Installed['start'] = async (backlog, owned) => {
      const server = await startJetStreamServer(program)
      owned.push(server)
      await fill(Load.nats(directory, server.address), backlog)
      return withNodeConsumer(server.pids, 'nats-consumer.js', [directory, server.address])
    }
    const versions = `${program.version}, ${NATS_CLIENT[0]} on ${NODE}`
    return { versions, needsWarmUp: false, ways: RIVALS_WAYS, start }
  },

  async apache() {
    await peerClassPath()
    return {
      versions: APACHE,
      needsWarmUp: true,
      ways: ['handler', 'fields', 'json', 'awaited', 'batch'],
      start: startApachesPair
    }
  }
}
