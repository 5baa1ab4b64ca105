/** A job stays with its worker while its broker is away, and what the worker has finished reaches the next master. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { PushConsumerOptions, RPCHook } from '../../../ts/index.js'
import { Admin, LiteTopicConsumer, PushConsumer, SimpleConsumer, startCluster, startServer } from '../../../ts/index.js'
import { RETRY_INTERVAL_MS } from '../../../ts/client/retry-rule.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { LISTENER_FAILURE, NOT_FOUND, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { LITE_PARENT } from '../../support/clients/lite.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import { FakeProxy } from '../../support/fakes/fake-proxy.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort, freePorts } from '../../support/ports.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND)

const [topic, consumerGroup] = ['Jobs', 'workers']
const TIMEOUT_MS = 3_000
const HOUR_MS = 3_600_000
const ACKS: readonly number[] = [RequestCode.ACK_MESSAGE, RequestCode.BATCH_ACK_MESSAGE]

type Kind = 'POP' | 'lite'
type WorkerOptions = Pick<PushConsumerOptions, 'rpcHook' | 'retry' | 'onError' | 'consumeThreadMax'>

/** The topic, its group, and the clients that look at them. A job such as `a0` is for the tenant `a`. */
async function setUp(server: { nameServerAddress: string }, kind: Kind) {
  const namesrvAddr = server.nameServerAddress
  const admin = new Admin({ namesrvAddr, mqClientApiTimeout: LONG_MS })
  await admin.start()
  const groups = { [consumerGroup]: { liteParent: topic, liteMode: 'wildcard' } } as const
  await admin.apply(kind === 'lite' ? { topics: { [topic]: LITE_PARENT }, groups } : { topics: { [topic]: {} } })
  const producer = await startProducer(server, { sendMsgTimeout: LONG_MS })
  return {
    admin,
    send: (body: string) => producer.send({ topic, body, ...(kind === 'lite' && { liteTopic: body[0]! }) }),
    async startWorker(run: (job: string) => unknown, more: WorkerOptions = {}) {
      const options = { namesrvAddr, consumerGroup, invisibleTimeMs: HOUR_MS, mqClientApiTimeout: TIMEOUT_MS, ...more }
      const listener = async ({ body }: { body: Buffer }): Promise<void> => void (await run(String(body)))
      const worker =
        kind === 'lite'
          ? new LiteTopicConsumer({ ...options, topic })
          : new PushConsumer({ ...options, consumeMode: 'POP', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
      if (worker instanceof PushConsumer) worker.subscribe(topic, '*', listener)
      else worker.eachMessage(listener)
      await worker.start()
      return worker
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([producer.shutdown(), admin.shutdown()])
    }
  }
}

/** Jobs that run until the test ends them. */
class Jobs {
  readonly started: string[] = []
  finish!: () => void
  readonly #finished = new Promise<void>(resolve => (this.finish = resolve))

  readonly run = (job: string): Promise<void> => {
    this.started.push(job)
    return this.#finished
  }
}

/** A broker that keeps its directory and its ports. */
async function restartable() {
  const directory = new TemporaryDirectory()
  const options = { dataDir: directory.path, ...(await freePorts()), grpcPort: await freePort() }
  let server = await startServer(options)
  return {
    first: server,
    nameServerAddress: server.nameServerAddress,
    stop: () => server.shutdown(),
    start: async () => void (server = await startServer(options)),
    async [Symbol.asyncDispose]() {
      await server.shutdown()
      directory[Symbol.dispose]()
    }
  }
}

/** Counts the requests with these codes, and notes whether one has succeeded. */
function watch(codes: readonly number[]) {
  const seen = { sent: 0, isConfirmed: false }
  const hook: RPCHook = {
    doBeforeRequest: (_, { code }) => void (seen.sent += Number(codes.includes(code))),
    doAfterResponse: (_, { code }, response) => void (seen.isConfirmed ||= codes.includes(code) && response.code === 0)
  }
  return { seen, rpcHook: [hook] }
}

const REQUESTS_IN_A_TIMEOUT = TIMEOUT_MS / RETRY_INTERVAL_MS + 1

describe('a job that ends while its broker is down for more than a timeout', { concurrency: true }, () => {
  for (const kind of ['POP', 'lite'] as const) {
    it(`is acknowledged afterwards, in a ${kind} group`, async () => {
      await using broker = await restartable()
      await using t = await setUp(broker, kind)
      const [jobs, { seen, rpcHook }] = [new Jobs(), watch(ACKS)]
      const worker = await t.startWorker(jobs.run, { rpcHook })
      await t.send('a0')
      await until('it runs', () => jobs.started.length === 1)
      await broker.stop()
      jobs.finish()
      await until('the acknowledgement has outlasted a timeout', () => seen.sent > REQUESTS_IN_A_TIMEOUT)
      await broker.start()
      await until('the broker has it', () => seen.isConfirmed)
      await worker.shutdown()
      assert.deepEqual(jobs.started, ['a0'])
    })

    it(`is retried after its back-off and not after its lease, in a ${kind} group`, async () => {
      await using broker = await restartable()
      await using t = await setUp(broker, kind)
      const [jobs, { seen, rpcHook }] = [new Jobs(), watch([RequestCode.CHANGE_MESSAGE_INVISIBLETIME])]
      const failOnce = async (job: string): Promise<void> => {
        await jobs.run(job)
        if (jobs.started.length === 1) throw new Error('it broke')
      }
      const retry = { attempts: 2, backoff: 1_001 }
      await using _ = await t.startWorker(failOnce, { rpcHook, retry, onError: allow(LISTENER_FAILURE, OUTAGE) })
      await t.send('a0')
      await until('it runs', () => jobs.started.length === 1)
      await broker.stop()
      jobs.finish()
      await until('the hand-back has outlasted a timeout', () => seen.sent > REQUESTS_IN_A_TIMEOUT)
      await broker.start()
      await until('it runs again', () => jobs.started.length === 2)
    })
  }

  it('is acknowledged afterwards through a proxy, although ack() has given up', async () => {
    await using broker = await restartable()
    await using t = await setUp(broker, 'POP')
    await using proxy = await FakeProxy.start(broker.first)
    await t.send('a0')
    await using consumer = new SimpleConsumer({
      namesrvAddr: proxy.nameServerAddress,
      consumerGroup,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      invisibleTimeMs: HOUR_MS,
      mqClientApiTimeout: TIMEOUT_MS
    })
    consumer.subscribe(topic)
    await consumer.start()
    const job = await until('it arrives', async () => (await consumer.receive())[0])
    await broker.stop()
    await assert.rejects(consumer.ack(job), { retryable: true })
    await broker.start()
    await until('the broker has it', async () => Number((await t.admin.groups.lag(consumerGroup)).lag) === 0)
  })
})

/** The job `a0` runs while `disturb` does. The job `b0` shows that the broker serves the group again. */
async function assertRunsOnce(server: { nameServerAddress: string }, disturb: (admin: Admin) => Promise<unknown>) {
  await using t = await setUp(server, 'lite')
  const jobs = new Jobs()
  await using busy = await t.startWorker(jobs.run, { consumeThreadMax: 1 })
  await t.send('a0')
  await until('it runs', () => jobs.started.length === 1)
  await using idle = await t.startWorker(jobs.run)
  try {
    // Its confirmation covers the record of the pop.
    await t.send('a1')
    await disturb(t.admin)
    await t.send('b0')
    await until('the other tenant runs', () => jobs.started.includes('b0'))
  } finally {
    jobs.finish()
  }
  await until('the next job runs', () => jobs.started.includes('a1'))
  await Promise.all([busy.shutdown(), idle.shutdown()])
  assert.deepEqual(jobs.started, ['a0', 'b0', 'a1'])
}

describe("a tenant's running job", { concurrency: true }, () => {
  it('stays with its worker through a restart', async () => {
    await using broker = await restartable()
    await assertRunsOnce(broker, () => broker.stop().then(broker.start))
  })

  it('stays with its worker through a hand-over and a failover', async () => {
    await using cluster = await startCluster()
    await assertRunsOnce(cluster, async admin => {
      await admin.replicas.handOver('broker-a')
      await cluster.ready()
      const master = await cluster.master()
      master.isolate()
      await master.stop()
    })
  })
})
