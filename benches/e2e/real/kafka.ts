/** Kafka as a rival: one node in KRaft mode, and `@platformatic/kafka`. */
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { connect } from 'node:net'
import { delimiter, dirname, join } from 'node:path'
import { ownClassPath } from '../../../__test__/interop/helpers/java-peer.js'
import { OwnedProcess, TemporaryDirectory } from '../../../__test__/interop/helpers/owned.js'
import { freePort } from '../../../__test__/interop/helpers/ports.js'
import { repositoryRoot } from '../../../__test__/interop/helpers/repository.js'
import { writeProperties } from '../../../__test__/interop/helpers/server-process.js'
import { until } from '../../../__test__/interop/helpers/until.js'
import { installPackages } from '../../install-packages.js'
import { type Program, nodeOfAtLeast } from '../../install-programs.js'

const CLIENT = '@platformatic/kafka@2.15.0'
/** As in kafka-server-start.sh. */
const HEAP = ['-Xms1g', '-Xmx1g', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20', '-XX:InitiatingHeapOccupancyPercent=35']
/** The node is paused while others are measured. Its controller would fence its broker after 9 s of that. */
const SURVIVES_PAUSES = { 'broker.session.timeout.ms': 3_600_000 }

/** What Kafka and its client need. */
export interface KafkaInstallation {
  readonly classPath: string
  readonly clientDirectory: string
  readonly node: Program
  readonly versions: string
}

/** Installs them into .cache on first use. */
export async function installKafka(): Promise<KafkaInstallation> {
  const node = await nodeOfAtLeast(22)
  const clientDirectory = await installPackages(CLIENT)
  const classPath = await ownClassPath(join(repositoryRoot, 'benches', 'e2e', 'kafka'))
  const jars = readdirSync(dirname(classPath.split(delimiter).at(-1)!))
  const broker = jars.find(name => name.startsWith('kafka_'))?.replace('.jar', '')
  return { classPath, clientDirectory, node, versions: `${broker}, ${CLIENT} on Node.js ${node.version}` }
}

/** Starts a node with default settings, and resolves once it listens. */
export async function startKafka({ classPath }: KafkaInstallation) {
  const home = new TemporaryDirectory()
  const port = await freePort()
  const [address, controller] = [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`]
  const config = writeProperties(join(home.path, 'server.properties'), {
    'process.roles': 'broker,controller',
    'node.id': 1,
    'controller.quorum.voters': `1@${controller}`,
    'controller.listener.names': 'CONTROLLER',
    listeners: `PLAINTEXT://${address},CONTROLLER://${controller}`,
    'log.dirs': join(home.path, 'log'),
    ...SURVIVES_PAUSES
  })
  const node = new OwnedProcess('java', [...HEAP, '-cp', classPath, 'LoopbackKafka', config])
  const listens = () => {
    const socket = connect(port, '127.0.0.1')
    return once(socket, 'connect').then(() => Boolean(socket.end()))
  }
  await until('Kafka listens', () => !node.running || listens())
  if (!node.running) throw new Error(`Kafka left:\n${node.output}`)
  return {
    pids: [node.pid],
    address,
    async [Symbol.asyncDispose]() {
      await node.kill()
      home[Symbol.dispose]()
    }
  }
}
