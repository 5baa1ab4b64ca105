/** Apache's gRPC SDK for Java against our broker, and against Apache's broker behind its proxy. */
import { ApacheProxy } from '../__test__/interop/helpers/apache-proxy.js'
import { ApacheBroker, ApacheNameServer } from '../__test__/interop/helpers/apache-server.js'
import { javaSdkClassPath } from '../__test__/interop/helpers/sdks.js'
import { LineProcess } from '../__test__/support/line-process.js'
import { TemporaryDirectory } from '../__test__/support/owned.js'
import { freePort } from '../__test__/support/ports.js'
import { NativeServer } from '../__test__/support/servers/native-server.js'
import { until } from '../__test__/support/until.js'
import { Admin } from '../ts/index.js'
import { cpuSecondsOfAll, memoryOf } from './e2e/process-usage.js'
import { APACHE_BROKER_HEAP, UNSYNCED } from './e2e/servers.js'
import { roundsOption, secondsOption, warmupOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Figures, Scenario, System } from './runner/scenario.js'
import { tablesByMeasurement } from './runner/tables.js'

const TOPIC = 'Load'

interface Server {
  readonly nameServer: string
  readonly endpoints: string
  readonly pids: readonly number[]
}

/** The SDK on one server. */
class Target {
  #backlog = 0

  constructor(
    readonly sdk: LineProcess,
    readonly server: Server
  ) {}

  async connect(): Promise<void> {
    await using admin = new Admin({ namesrvAddr: this.server.nameServer })
    await admin.start()
    await admin.topics.create(TOPIC)
    await until('the topic has a route', () => admin.topics.route(TOPIC))
    // A new group starts at the end of a queue that has grown, so it has to begin before the first send.
    await until('the SDK connects', () => this.sdk.ask('join', { endpoints: this.server.endpoints, topic: TOPIC }))
  }

  async measure(op: 'send' | 'receive', seconds: number): Promise<Figures> {
    const { endpoints, pids } = this.server
    const before = cpuSecondsOfAll(pids)
    const request = { endpoints, topic: TOPIC, ms: Math.round(seconds * 1_000), messages: this.#backlog }
    const result = await this.sdk.ask<{ messages: number; failures: number; seconds: number }>(op, request)
    this.#backlog += op === 'send' ? result.messages : -result.messages
    return {
      'Messages a second': result.messages / result.seconds,
      'CPU of all servers, µs': ((cpuSecondsOfAll(pids) - before) * 1e6) / result.messages,
      'Anonymous memory of all servers, MB': pids.reduce((sum, pid) => sum + memoryOf(pid).anonymousMb, 0),
      Failures: result.failures
    }
  }
}

async function startOurs(owned: AsyncDisposable[]): Promise<Server> {
  const grpcPort = await freePort()
  const server = await NativeServer.start({ properties: { ...UNSYNCED, grpcPort } })
  owned.push(server)
  return { nameServer: server.nameServer, endpoints: `127.0.0.1:${grpcPort}`, pids: [server.process.pid] }
}

async function startApaches(owned: AsyncDisposable[]): Promise<Server> {
  const nameServer = await ApacheNameServer.start(['-Xms256m', '-Xmx256m'])
  owned.push(nameServer)
  const broker = await ApacheBroker.start({
    nameServerPort: nameServer.port,
    heap: APACHE_BROKER_HEAP,
    benchmark: true
  })
  owned.push(broker)
  const proxy = await ApacheProxy.start({ nameServerAddress: nameServer.address, benchmark: true })
  owned.push(proxy)
  const pids = [nameServer.process.pid, broker.process.pid, proxy.process.pid]
  return { nameServer: nameServer.address, endpoints: proxy.grpcAddress, pids }
}

async function compareServers(run: Run): Promise<void> {
  using home = new TemporaryDirectory()
  const flags = ['-Xms1g', '-Xmx1g', '-XX:+UseParallelGC', `-Duser.home=${home.path}`]
  await using sdk = new LineProcess('the SDK for Java', 'java', [...flags, '-cp', await javaSdkClassPath(), 'SdkLoad'])
  const system = (title: string, start: typeof startOurs): System<Target> => ({
    title,
    async start(owned) {
      const target = new Target(sdk, await start(owned))
      await target.connect()
      await run.warmUp(`the SDK on ${title}`, async seconds => {
        const sent = await target.measure('send', seconds)
        await target.measure('receive', seconds)
        return sent['Messages a second']!
      })
      return target
    }
  })
  const seconds = run.options.number('seconds')
  await run.measure({
    systems: [system('ours', startOurs), system('Apache with proxy', startApaches)],
    measurements: [
      { name: 'send, 64 in flight', measure: target => target.measure('send', seconds) },
      { name: '4 receivers of 32, an ack for each', measure: target => target.measure('receive', seconds) }
    ]
  })
}

export const grpc: Scenario = {
  summary: "Apache's Java SDK over TLS with 1 KiB bodies, on our broker and on Apache's broker and proxy",
  options: { rounds: roundsOption(), seconds: secondsOption(5), warmup: warmupOption(60) },
  positionals: ['seconds', 'rounds'],
  run: compareServers,
  report: tablesByMeasurement
}
