/** Kafka as a rival: its nodes in KRaft mode, and `@platformatic/kafka`. Its Java client is kafka/KafkaLoad.java. */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, statSync } from 'node:fs'
import { connect } from 'node:net'
import { delimiter, dirname, join } from 'node:path'
import { ownClassPath } from '../../../__test__/interop/helpers/java-peer.js'
import { OwnedProcess, TemporaryDirectory } from '../../../__test__/support/owned.js'
import { freePort } from '../../../__test__/support/ports.js'
import { repositoryRoot } from '../../../__test__/support/repository.js'
import { type BrokerProperties, writeProperties } from '../../../__test__/support/servers/server-process.js'
import { until } from '../../../__test__/support/until.js'
import { installPackages } from '../../install-packages.js'
import { REAL_TOPIC } from './rows.js'

const CLIENT = '@platformatic/kafka@2.20.0'
/** As in kafka-server-start.sh. */
const HEAP = ['-Xms1g', '-Xmx1g', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20', '-XX:InitiatingHeapOccupancyPercent=35']
/** The node is paused while others are measured. Its controller would fence its broker after 9 s of that. */
const SURVIVES_PAUSES = { 'broker.session.timeout.ms': 3_600_000 }
/** As in the server.properties that Kafka ships. Without it, no group can form on one node. */
const SINGLE_NODE = { 'offsets.topic.replication.factor': 1 }

/** A fetch at the end of a segment scans it from the last entry of its index, so this much must stay readable. */
const KEPT_BYTES = 8 * 1024 * 1024

/** Punches holes into the topic's segments. Call it only once all replicas and consumers have read them. */
function freeSegments(logDirectory: string): void {
  const paths = readdirSync(logDirectory, { recursive: true, encoding: 'utf8' })
  for (const path of paths.filter(each => each.startsWith(`${REAL_TOPIC}-`) && each.endsWith('.log'))) {
    const file = join(logDirectory, path)
    const bytes = statSync(file).size - KEPT_BYTES
    if (bytes > 0) execFileSync('fallocate', ['--punch-hole', `--length=${bytes}`, file])
  }
}

/** Installs the broker and its Java client into .cache on first use. */
export async function installKafka(): Promise<{ classPath: string; version: string }> {
  const classPath = await ownClassPath(join(repositoryRoot(), 'benches', 'e2e', 'kafka'))
  const jars = readdirSync(dirname(classPath.split(delimiter).at(-1)!))
  return { classPath, version: jars.find(name => name.startsWith('kafka_'))!.replace('.jar', '') }
}

/** Installs the client for Node.js into .cache on first use. */
export async function installNodeClient(): Promise<{ directory: string; version: string }> {
  return { directory: await installPackages([CLIENT]), version: `${CLIENT} on Node.js ${process.version}` }
}

/** Starts the one of the nodes at `ports` that has `port`, adds it to `owned`, and resolves once it listens. */
export async function startKafkaNode(
  classPath: string,
  port: number,
  ports: readonly number[],
  properties: BrokerProperties,
  owned: AsyncDisposable[]
): Promise<{ pid: number; address: string; logDirectory: string; free(): Promise<void> }> {
  const home = new TemporaryDirectory()
  const address = `127.0.0.1:${port}`
  const logDirectory = join(home.path, 'log')
  const config = writeProperties(join(home.path, 'server.properties'), {
    'process.roles': 'broker,controller',
    'node.id': ports.indexOf(port),
    'controller.quorum.voters': ports.map((each, id) => `${id}@127.0.0.1:${each + 1}`).join(),
    'controller.listener.names': 'CONTROLLER',
    'inter.broker.listener.name': 'BROKER',
    'listener.security.protocol.map': 'BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT',
    listeners: `BROKER://${address},CONTROLLER://127.0.0.1:${port + 1}`,
    'log.dirs': logDirectory,
    'num.partitions': 4,
    ...SURVIVES_PAUSES,
    ...properties
  })
  const node = new OwnedProcess('java', [...HEAP, '-cp', classPath, 'LoopbackKafka', config])
  owned.push({ [Symbol.asyncDispose]: () => node.kill().then(() => home[Symbol.dispose]()) })
  const listens = () => {
    const socket = connect(port, '127.0.0.1')
    return once(socket, 'connect').then(() => Boolean(socket.end()))
  }
  await until('Kafka listens', () => !node.running || listens(), { timeoutMs: 120_000 })
  if (!node.running) throw new Error(`Kafka left:\n${node.output}`)
  return { pid: node.pid, address, logDirectory, free: async () => freeSegments(logDirectory) }
}

/** Starts a single node with default settings. */
export async function startKafka(classPath: string) {
  const [port, owned] = [await freePort(), [] as AsyncDisposable[]]
  const { pid, ...node } = await startKafkaNode(classPath, port, [port], SINGLE_NODE, owned)
  return { pids: [pid], ...node, [Symbol.asyncDispose]: async () => owned[0]![Symbol.asyncDispose]() }
}
