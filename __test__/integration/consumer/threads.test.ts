/** Handlers in worker threads. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import type { PushConsumerOptions, Server } from '../../../ts/index.js'
import { Admin, ConsumeTimeoutError, PushConsumer, defineTopic, startServer } from '../../../ts/index.js'
import { viewRecords } from '../../../ts/message/message-ext.js'
import { threadHandler } from '../../../ts/threads/threads.js'
import { allow } from '../../support/background-errors.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { range, recordsAt } from '../../support/fakes/records.js'
import { until } from '../../support/until.js'

const FROM = { brokerName: 'a', offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }

const JOBS = `
import { once } from 'node:events'
import { connect } from 'node:net'
import { isMainThread } from 'node:worker_threads'
import { NonRetryableError } from ${JSON.stringify(pathToFileURL(join(__dirname, '../../../ts/threads/threads.js')))}

/** The connection stays open as long as its thread lives. */
async function report({ value: { port }, body, tags }) {
  const socket = connect(port, '127.0.0.1')
  await once(socket, 'connect')
  await new Promise(resolve => socket.write(JSON.stringify([isMainThread, Buffer.isBuffer(body), tags]), resolve))
}

export default async function (message) {
  await report(message)
  return { cannotBeCloned() {} }
}
export async function spin(message) {
  await report(message)
  for (;;);
}
export function loop() {
  for (;;);
}
export function fail() {
  const cause = new AggregateError([Object.assign(new Error('refused'), { code: 'ECONNREFUSED' })], 'no address')
  throw new (class Corrupt extends NonRetryableError {})('unusable', { cause })
}
export const work = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)
export const measure = ({ body }) => ({ length: body.length })
export const valueOf = ({ value }) => value
export const scheduleOf = ({ schedule }) => schedule
export async function* generate() {}
export const observe = () => ({ '@@observable': () => ({ subscribe: ({ error }) => error('the Observable has run') }) })
export function exit() {
  process.exit(3)
}
`

describe('a thread handler', () => {
  const directory = mkdtempSync(join(tmpdir(), 'rocketmq-threads-'))
  const module = join(directory, 'jobs.mjs')
  const schema = z.object({ port: z.coerce.number() })
  let server: Server
  before(async () => {
    writeFileSync(module, JOBS)
    server = await startServer()
  })
  after(async () => {
    await server.shutdown()
    rmSync(directory, { recursive: true })
  })

  /** Runs one job with this export. Its topic and group have the name `name`. */
  async function runJob(name: string, exported: string | undefined, options: Partial<PushConsumerOptions> = {}) {
    const thread = { said: '', hasEnded: false }
    const listener = createServer(socket => {
      socket.on('data', data => (thread.said += String(data))).on('close', () => (thread.hasEnded = true))
      // A terminated thread may reset its connection.
      socket.on('error', () => undefined)
    })
    await once(listener.listen(0, '127.0.0.1').unref(), 'listening')
    await using producer = await startProducer(server)
    await producer.send({ topic: name, tags: 'job', body: `{"port":"${(listener.address() as AddressInfo).port}"}` })
    const errors: Error[] = []
    const consumer = new PushConsumer({
      namesrvAddr: server.nameServerAddress,
      consumerGroup: name,
      consumeMode: 'POP',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      onError: error => errors.push(error),
      ...options
    })
    consumer.subscribe(name, { job: { schema, handler: threadHandler(module, { threads: 1, export: exported }) } })
    await consumer.start()
    const dispose = () => consumer.shutdown().finally(() => listener.close())
    return { consumer, thread, errors, [Symbol.asyncDispose]: dispose }
  }

  it('gets the message with its value in a thread that ends with the consumer', async () => {
    await using job = await runJob('Done', undefined)
    await until('it has run', () => job.thread.said === '[false,true,"job"]')
    await job.consumer.shutdown()
    await until('the thread has ended', () => job.thread.hasEnded)
    assert.deepEqual(job.errors, [])
  })

  it('loads its module again in a new thread after that has failed', async () => {
    const [starting, flaky] = [join(directory, 'starting'), join(directory, 'flaky.mjs')]
    writeFileSync(starting, '')
    writeFileSync(
      flaky,
      `import { existsSync } from 'node:fs'
      process.on('uncaughtException', () => undefined)
      if (existsSync(new URL('starting', import.meta.url))) throw Object.assign(new Error('not yet'), { code: 'EARLY' })
      export default () => 'done'`
    )
    const handler = threadHandler(flaky, { threads: 2 })
    const [message] = viewRecords(recordsAt([0]), FROM)
    const refused = () => assert.rejects(handler(message!), { message: 'not yet', code: 'EARLY', stack: /flaky\.mjs/ })
    await Promise.all(range(0, 5).map(refused))
    rmSync(starting)
    assert.deepEqual(await Promise.all([handler(message!), handler(message!)]), ['done', 'done'])
  })

  it('is terminated at its timeout', async () => {
    await using job = await runJob('Spinning', 'spin', { consumeTimeoutMs: 3_000, retry: { attempts: 1 } })
    await until('the thread has ended', () => job.thread.hasEnded)
    assert.equal((await job.consumer.health()).overdueCalls, 0)
    assert.deepEqual(
      job.errors.map(error => error.constructor),
      [ConsumeTimeoutError]
    )
  })

  for (const [how, copy] of [
    ['spread', (context: object) => ({ ...context })],
    ['derived', (context: object) => Object.create(context) as object]
  ] as const) {
    it(`is terminated at its timeout although a wrapper has ${how} its context`, async () => {
      await using producer = await startProducer(server)
      await producer.send({ topic: how, body: 'x' })
      const handler = threadHandler(module, { threads: 1, export: 'loop' })
      let hasEnded = false
      await using _ = await TestConsumer.start(server, {
        topic: how,
        consumeTimeoutMs: 1_000,
        retry: { attempts: 1 },
        awaitTerminationMillisWhenShutdown: 1_000,
        onError: allow(/ConsumeTimeoutError/),
        listener: async ([message], context) =>
          void (await handler(message!, copy(context)).finally(() => (hasEnded = true)))
      })
      await until('the call has ended', () => hasEnded)
    })
  }

  it('does not time out while it waits for a thread', async () => {
    await using producer = await startProducer(server)
    await producer.sendBatch(Array.from({ length: 10 }, () => ({ topic: 'Waiting', body: 'x' })))
    const [handler, errors] = [threadHandler(module, { threads: 1, export: 'work' }), [] as Error[]]
    await using consumer = await TestConsumer.start(server, {
      topic: 'Waiting',
      consumeTimeoutMs: 3_500,
      onError: error => errors.push(error),
      listener: async ([message], context) => void (await handler(message!, context))
    })
    await consumer.untilReceived(10)
    assert.deepEqual(errors, [])
  })

  it('is terminated when the shutdown stops waiting for it', async () => {
    await using job = await runJob('Stopped', 'spin', { awaitTerminationMillisWhenShutdown: 10 })
    await until('it runs', () => job.thread.said !== '')
    await job.consumer.shutdown()
    await until('the thread has ended', () => job.thread.hasEnded)
    assert.match(job.errors.join(), /^TimeoutError: the message listener did not finish within 10 ms$/)
  })

  it('fails with its error, which keeps its kind, stack and causes', async () => {
    await using job = await runJob('Failing', 'fail')
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('Failing')) === 1)
    const [first] = await admin.messages.deadLetterReasons('Failing')
    assert.equal(first?.reason, 'Corrupt: unusable: no address: refused')
    assert.match(job.errors[0]!.stack!, /jobs\.mjs/)
    assert.equal((job.errors[0]!.cause as AggregateError).errors[0].code, 'ECONNREFUSED')
  })

  for (const [exported, message] of [
    ['exit', /exited with code: 3/],
    ['missing', /no function as its export missing/]
  ] as const) {
    it(`fails the call if the thread cannot finish it: ${exported}`, async () => {
      await using job = await runJob(exported, exported)
      await until('it is reported', () => job.errors.length > 0)
      assert.match(job.errors[0]!.message, message)
    })
  }

  for (const [exported, message] of [
    ['generate', /is a generator/],
    ['observe', /the Observable has run/]
  ] as const) {
    it(`fails if the work that it returns cannot run, or fails: ${exported}`, async () => {
      await using job = await runJob(exported, exported)
      await until('it is reported', () => job.errors.length > 0)
      assert.match(job.errors[0]!.message, message)
    })
  }

  it('can be called without a context, and returns its result', async () => {
    await using producer = await startProducer(server)
    await producer.send({ topic: 'Measured', body: 'four' })
    await using consumer = await TestConsumer.start(server, { topic: 'Measured' })
    const [message] = await consumer.untilReceived(1)
    assert.deepEqual(await threadHandler(module, { export: 'measure' })(message!), { length: 4 })
  })

  it('is not given a value that has lost a class without being told', async () => {
    class Money {
      cents = 5
      get euros(): number {
        return this.cents / 100
      }
    }
    await using producer = await startProducer(server)
    await producer.send({ topic: 'Cloned', body: 'null' })
    await using consumer = await TestConsumer.start(server, { topic: 'Cloned' })
    const message = (await consumer.untilReceived(1))[0]!
    const handler = threadHandler(module, { export: 'valueOf' })

    // As the option `deserializer` sets it.
    Object.assign(message, { value: new Money() })
    await assert.rejects(handler(message), { code: 'RMQ_CONFIG', message: /an instance of Money/ })

    const defined = (value: unknown) =>
      defineTopic('Cloned', { serialize: String, deserialize: () => value }).read(message)
    const kept = { at: new Date(0), ids: new Set([1n]), bytes: new Uint8Array(1), cycle: [] as unknown[] }
    kept.cycle.push(kept)
    assert.deepEqual(await handler(defined(kept)), kept)
    await assert.rejects(handler(defined({ links: new Map([[1, new URL('file:///a')]]) })), /an instance of URL/)
    await assert.rejects(handler(defined([new Money()])), { code: 'RMQ_CONFIG', message: /an instance of Money/ })
    assert.deepEqual(await threadHandler(module, { export: 'measure' })(message), { length: 4 })
  })

  it('gets the schedule that sent the message', async () => {
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.schedules.set('tick', { everyMs: 1_000, message: { topic: 'Ticks', body: 'x' } })
    await using consumer = await TestConsumer.start(server, { topic: 'Ticks' })
    const message = (await consumer.untilReceived(1))[0]!
    await admin.schedules.delete('tick')
    assert.deepEqual(await threadHandler(module, { export: 'scheduleOf' })(message), {
      ...message.schedule,
      name: 'tick'
    })
    await using producer = await startProducer(server)
    await assert.doesNotReject(producer.send(message.toObject()))
  })

  it('needs a module that exists', () => {
    assert.throws(() => threadHandler(pathToFileURL(join(directory, 'none.mjs'))), /does not exist: .*none\.mjs/)
  })
})
