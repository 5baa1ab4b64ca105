/**
 * Apache's gRPC SDK for Java against our broker, and against Apache's broker behind its proxy, in interleaved rounds.
 * Usage: node build/benches/grpc.js [seconds of each measurement = 5] [rounds = 3]. Linux only.
 */
import './optimized-addon.js'
import { ApacheBroker, ApacheNameServer } from '../__test__/interop/helpers/apache-server.js'
import { LineProcess } from '../__test__/interop/helpers/line-process.js'
import { NativeServer } from '../__test__/interop/helpers/native-server.js'
import { TemporaryDirectory } from '../__test__/interop/helpers/owned.js'
import { freePort } from '../__test__/interop/helpers/ports.js'
import { javaSdkClassPath } from '../__test__/interop/helpers/sdks.js'
import { until } from '../__test__/interop/helpers/until.js'
import { Admin } from '../ts/index.js'
import { GrpcProxy } from './e2e/grpc-proxy.js'
import { cpuSeconds, memoryOf } from './e2e/process-usage.js'
import { APACHE_BROKER_HEAP } from './e2e/servers.js'
import { median } from './e2e/statistics.js'

const TOPIC = 'Load'
/** The JIT compilers of the SDK, the broker and the proxy need this many rounds, which do not count. */
const WARM_UP_ROUNDS = 2
const [seconds = 5, rounds = 3] = process.argv.slice(2).map(Number)

interface Sample {
  readonly perSecond: number
  readonly serverMicros: number
}

/** A server, and what was measured of it. */
class Target {
  readonly samples = { send: new Array<Sample>(), receive: new Array<Sample>() }
  failures = 0
  #backlog = 0

  constructor(
    readonly name: string,
    readonly nameServer: string,
    readonly endpoints: string,
    readonly pids: readonly number[]
  ) {}

  async createTopic(): Promise<void> {
    await using admin = new Admin({ namesrvAddr: this.nameServer })
    await admin.start()
    await admin.topics.create(TOPIC)
    await until('the topic has a route', () => admin.topics.route(TOPIC))
  }

  async measure(sdk: LineProcess, op: 'send' | 'receive'): Promise<Sample> {
    const cpu = () => this.pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)
    const before = cpu()
    const request = { endpoints: this.endpoints, topic: TOPIC, ms: seconds * 1_000, messages: this.#backlog }
    const result = await sdk.ask<{ messages: number; failures: number; seconds: number }>(op, request)
    this.#backlog += op === 'send' ? result.messages : -result.messages
    this.failures += result.failures
    return { perSecond: result.messages / result.seconds, serverMicros: ((cpu() - before) * 1e6) / result.messages }
  }

  summary(): Record<string, number> {
    const of = (op: 'send' | 'receive', key: keyof Sample) =>
      Math.round(median(this.samples[op].map(each => each[key])))
    return {
      'sends/s': of('send', 'perSecond'),
      'receive+acks/s': of('receive', 'perSecond'),
      'CPU µs/send': of('send', 'serverMicros'),
      'CPU µs/receive+ack': of('receive', 'serverMicros'),
      'memory MB': Math.round(this.pids.reduce((sum, pid) => sum + memoryOf(pid).anonymousMb, 0)),
      failures: this.failures
    }
  }
}

async function main(): Promise<void> {
  console.error('starting the servers')
  using home = new TemporaryDirectory()
  const grpcPort = await freePort()
  await using ours = await NativeServer.start({ properties: { grpcPort } })
  await using nameServer = await ApacheNameServer.start(['-Xms256m', '-Xmx256m'])
  await using broker = await ApacheBroker.start({
    nameServerPort: nameServer.port,
    heap: APACHE_BROKER_HEAP,
    benchmark: true
  })
  await using proxy = await GrpcProxy.start(nameServer.address)
  const targets = [
    new Target('rocketmq-native', ours.nameServer, `127.0.0.1:${grpcPort}`, [ours.process.pid]),
    new Target('Apache with proxy', nameServer.address, proxy.address, [
      nameServer.process.pid,
      broker.process.pid,
      proxy.pid
    ])
  ]
  for (const target of targets) await target.createTopic()
  const java = [
    '-Xms1g',
    '-Xmx1g',
    '-XX:+UseParallelGC',
    `-Duser.home=${home.path}`,
    '-cp',
    await javaSdkClassPath(),
    'SdkLoad'
  ]
  await using sdk = new LineProcess('the SDK for Java', 'java', java)
  for (let round = 1 - WARM_UP_ROUNDS; round <= rounds; round++) {
    for (const target of targets) {
      // A new group starts at the end of a queue that has grown, so it has to begin before the first send.
      if (round === 1 - WARM_UP_ROUNDS)
        await until('the SDK connects', () => sdk.ask('join', { endpoints: target.endpoints, topic: TOPIC }))
      for (const op of ['send', 'receive'] as const) {
        const sample = await target.measure(sdk, op)
        console.error(
          `${round < 1 ? 'warm-up' : `round ${round}`}: ${target.name}, ${op}: ${Math.round(sample.perSecond)}/s`
        )
        if (round >= 1) target.samples[op].push(sample)
      }
    }
  }
  console.log(
    `1 KiB bodies over TLS, 64 sends in flight, 4 receivers of 32 messages with one ack each; medians of ${rounds} rounds.`
  )
  console.log('CPU and memory (anonymous, resident) are those of all server processes.')
  console.table(Object.fromEntries(targets.map(target => [target.name, target.summary()])))
}

void main()
