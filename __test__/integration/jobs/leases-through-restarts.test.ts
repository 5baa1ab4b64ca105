/** A job stays with its worker while its broker is away, and what the worker has finished reaches the next master. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { RPCHook } from '../../../ts/index.js'
import { Admin, LiteTopicConsumer, PushConsumer, startServer } from '../../../ts/index.js'
import { RETRY_INTERVAL_MS } from '../../../ts/client/retry-rule.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { LITE_PARENT } from '../../support/clients/lite.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePorts } from '../../support/ports.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND)

const [topic, consumerGroup] = ['Jobs', 'workers']
const TIMEOUT_MS = 3_000
const HOUR_MS = 3_600_000
const ACKS: readonly number[] = [RequestCode.ACK_MESSAGE, RequestCode.BATCH_ACK_MESSAGE]

type Kind = 'POP' | 'lite'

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
    async startWorker(run: (job: string) => unknown, rpcHook: RPCHook[] = []) {
      const options = { namesrvAddr, consumerGroup, invisibleTimeMs: HOUR_MS, mqClientApiTimeout: TIMEOUT_MS, rpcHook }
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

describe('a job that finishes while its broker is down', { concurrency: true }, () => {
  for (const kind of ['POP', 'lite'] as const) {
    it(`is acknowledged after an outage of more than a timeout, in a ${kind} group`, async () => {
      using directory = new TemporaryDirectory()
      const options = { dataDir: directory.path, ...(await freePorts()) }
      await using first = await startServer(options)
      await using t = await setUp(first, kind)
      const jobs = new Jobs()
      let [acks, isConfirmed] = [0, false]
      const hook: RPCHook = {
        doBeforeRequest: (_, { code }) => void (acks += Number(ACKS.includes(code))),
        doAfterResponse: (_, { code }, response) => void (isConfirmed ||= ACKS.includes(code) && response.code === 0)
      }
      const worker = await t.startWorker(jobs.run, [hook])
      await t.send('a0')
      await until('it runs', () => jobs.started.length === 1)
      await first.shutdown()
      jobs.finish()
      await until('the acknowledgement has outlasted a timeout', () => acks > TIMEOUT_MS / RETRY_INTERVAL_MS + 1)
      await using _second = await startServer(options)
      await until('the broker has it', () => isConfirmed)
      await worker.shutdown()
      assert.deepEqual(jobs.started, ['a0'])
    })
  }
})
