/** The clients for Node.js that `real` does not have, each with its server. */
import { ApacheProxy } from '../../../__test__/interop/helpers/apache-proxy.js'
import { peerClassPath } from '../../../__test__/interop/helpers/java-peer.js'
import { freePort } from '../../../__test__/support/ports.js'
import { installPackages } from '../../install-packages.js'
import { natsServer } from '../../install-programs.js'
import { startJetStreamServer } from '../../workloads/systems.js'
import { NODEJS_CLIENT, nodejsClient } from '../nodejs-client.js'
import { Load } from '../load.js'
import { installLibrdkafka } from '../production/librdkafka.js'
import { installKafka, startKafka } from '../real/kafka.js'
import { REAL_TOPIC } from '../real/rows.js'
import { APACHE, type Installed, NODE, type Server, eachInNew, everyRow } from '../real/systems.js'
import { type BenchServer, createTopic, startApache, startNative, untilRouted } from '../servers.js'

/** The successor of the package `nats`, which has no batches. */
export const NATS_CLIENT: [string, string] = ['@nats-io/jetstream@3.5.0', '@nats-io/transport-node@3.5.0']

/** The client is too slow to fill a disk, so nothing is freed. */
function withGrpcClient(directory: string, server: BenchServer, endpoints: string, proxy?: ApacheProxy): Server {
  const pids = proxy === undefined ? server.pids : [...server.pids, proxy.process.pid]
  return {
    pids,
    pausedPids: pids,
    withLoad: eachInNew(async () => {
      await untilRouted(server, REAL_TOPIC)
      return Load.grpc(directory, endpoints, REAL_TOPIC, 1)
    }),
    async [Symbol.asyncDispose]() {
      await proxy?.[Symbol.asyncDispose]()
      await server[Symbol.asyncDispose]()
    }
  }
}

export async function installGrpcOnApache(): Promise<Installed> {
  await peerClassPath()
  const directory = await nodejsClient()
  async function start(): Promise<Server> {
    const server = await startApache()
    await createTopic(server, REAL_TOPIC)
    const proxy = await ApacheProxy.start({ nameServerAddress: `127.0.0.1:${server.nameServerPort}`, benchmark: true })
    return withGrpcClient(directory, server, proxy.grpcAddress, proxy)
  }
  return { versions: `${APACHE}, ${NODEJS_CLIENT} on ${NODE}`, kind: 'jvm', has: everyRow, start }
}

export async function installGrpcOnOurs(): Promise<Installed> {
  const directory = await nodejsClient()
  async function start(): Promise<Server> {
    const grpcPort = await freePort()
    const server = await startNative({ grpcPort })
    await createTopic(server, REAL_TOPIC)
    return withGrpcClient(directory, server, `127.0.0.1:${grpcPort}`)
  }
  return { versions: `${NODEJS_CLIENT} on ${NODE}`, kind: 'native', has: everyRow, start }
}

export async function installRdkafka(): Promise<Installed> {
  const [{ classPath, version }, { directory, versions }] = [await installKafka(), await installLibrdkafka()]
  async function start(): Promise<Server> {
    const server = await startKafka(classPath)
    return { ...server, pausedPids: server.pids, withLoad: eachInNew(() => Load.librdkafka(directory, server.address)) }
  }
  return { versions: `${version}, ${versions} and ${NODE}`, kind: 'jvm', has: everyRow, start }
}

export async function installJetStream(): Promise<Installed> {
  const [program, directory] = [await natsServer(), await installPackages(NATS_CLIENT)]
  async function start(): Promise<Server> {
    const server = await startJetStreamServer(program)
    return {
      pids: server.pids,
      pausedPids: server.pids,
      withLoad: eachInNew(() => Load.nats(directory, server.address)),
      [Symbol.asyncDispose]: server[Symbol.asyncDispose]
    }
  }
  const versions = `${program.version}, ${NATS_CLIENT[0]} on ${NODE}`
  return { versions, kind: 'native', has: everyRow, start }
}
