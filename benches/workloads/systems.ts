/** The systems that are compared: a server, and the client that loads it. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import { OwnedProcess, TemporaryDirectory } from '../../__test__/support/owned.js'
import { freePort } from '../../__test__/support/ports.js'
import { until } from '../../__test__/support/until.js'
import { type BenchServer, createTopic, startApache, startNative } from '../e2e/servers.js'
import { installPackages } from '../install-packages.js'
import { type Program, natsServer, reasonOf } from '../install-programs.js'
import { Load } from './load.js'

/** The systems by their names on the command line, with their titles. */
export const TITLES = {
  ours: 'ours',
  apache: "Apache's pair",
  mixed: "ours on Apache's broker",
  nats: 'NATS JetStream',
  bare: 'socket to file'
} as const

/** The name of a system. */
export type SystemName = keyof typeof TITLES

/** A running server. */
interface Server extends AsyncDisposable {
  /** The process that stores messages comes first. */
  readonly pids: readonly number[]
  /** Where messages are stored; undefined if they cannot be read again. */
  readonly logDirectory: string | undefined
  createTopics(topics: readonly string[], queues: number, load: Load): Promise<void>
  startLoad(): Promise<Load>
}

/** A server with its two load processes. */
export interface System {
  readonly name: SystemName
  readonly server: Server
  readonly load: Load
  /** Reads backlogs. */
  readonly reader: Load
}

function rocketmq(server: BenchServer, startLoad: (nameServer: string) => Load | Promise<Load>): Server {
  return {
    pids: server.pids,
    logDirectory: join(server.storeDirectory, 'commitlog'),
    async createTopics(topics, queues) {
      for (let first = 0; first < topics.length; first += 16) {
        await Promise.all(topics.slice(first, first + 16).map(topic => createTopic(server, topic, queues)))
      }
    },
    startLoad: async () => startLoad(`127.0.0.1:${server.nameServerPort}`),
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]()
  }
}

/** Starts a server that is one program on one port. */
async function program(command: string, argumentsFor: (port: string, directory: string) => string[]) {
  const directory = new TemporaryDirectory()
  const port = await freePort()
  const spawn = () => new OwnedProcess(command, argumentsFor(String(port), directory.path))
  let child = spawn()
  const listens = () =>
    until(`${command} listens`, async () => {
      const socket = connect(port, '127.0.0.1')
      return once(socket, 'connect').then(
        () => Boolean(socket.end()),
        () => false
      )
    })
  await listens()
  const pids = [child.pid]
  return {
    pids,
    kill: () => child.kill(),
    async restart() {
      child = spawn()
      pids[0] = child.pid
      await listens()
    },
    address: `127.0.0.1:${port}`,
    logDirectory: directory.path,
    createTopics: (topics: readonly string[], _queues: number, load: Load) => load.createTopics(topics),
    async [Symbol.asyncDispose]() {
      await child.kill()
      directory[Symbol.dispose]()
    }
  }
}

/** NATS as it is installed. `client` is the directory of the package `nats`. */
export interface NatsInstallation extends Program {
  readonly client: string
}

let nats: Promise<NatsInstallation | string> | undefined

/** Installs NATS on first use. Resolves with a line that says why if it cannot be installed. */
export function installNats(): Promise<NatsInstallation | string> {
  nats ??= Promise.all([natsServer(), installPackages(['nats@2.29.3'])]).then(
    ([server, client]) => ({ ...server, client }),
    (error: unknown) => `NATS is left out: ${reasonOf(error)}`
  )
  return nats
}

/** Starts nats-server with JetStream. */
export function startJetStreamServer({ command }: Program) {
  return program(command, (port, path) => ['-a', '127.0.0.1', '-p', port, '-js', '-sd', path])
}

/** Starts JetStream for the package `nats`. @throws Error if it cannot be installed */
export async function startNats() {
  const installed = await installNats()
  if (typeof installed === 'string') throw new Error(installed)
  return { ...(await startJetStreamServer(installed)), client: installed.client }
}

const ourClient = (nameServer: string) => Load.node('rocketmq', nameServer)

const SERVERS: Record<SystemName, () => Promise<Server>> = {
  ours: async () => rocketmq(await startNative(), ourClient),
  apache: async () => rocketmq(await startApache(), nameServer => Load.java(nameServer)),
  mixed: async () => rocketmq(await startApache(), ourClient),
  async nats() {
    const server = await startNats()
    return { ...server, startLoad: async () => Load.node('nats', server.address, server.client) }
  },
  async bare() {
    const script = join(__dirname, 'bare-server.js')
    const server = await program(process.execPath, (port, path) => [script, port, join(path, 'log')])
    return { ...server, logDirectory: undefined, startLoad: async () => Load.node('bare', server.address) }
  }
}

/** Starts a system, and adds its processes to `owned`. */
export async function startSystem(name: SystemName, owned: AsyncDisposable[]): Promise<System> {
  const server = await SERVERS[name]()
  owned.push(server)
  const load = await server.startLoad()
  const reader = server.logDirectory === undefined ? load : await server.startLoad()
  owned.push(...new Set([load, reader]))
  return { name, server, load, reader }
}

/** All processes of a system. */
export function pidsOf({ server, load, reader }: System): number[] {
  return [...server.pids, load.pid, reader.pid]
}
