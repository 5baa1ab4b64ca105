/** The same listener scenarios on every kind of consumer. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import type { MessageExt, Server } from '../../../ts/index.js'
import * as rmq from '../../../ts/index.js'
import { until } from '../../support/until.js'

type Kind = 'pull' | 'orderly' | 'pop' | 'lite'
type Signals = { signal: AbortSignal; timeoutSignal: AbortSignal }
type Listener = (message: MessageExt, context: Signals) => unknown

/** It uses only its arguments, so that a child process can run its source. */
async function start(api: typeof rmq, kind: Kind, topic: string, options: object, listener: Listener) {
  const common = { consumerGroup: topic, invisibleTimeMs: 1_000, ...options }
  if (kind === 'lite') {
    const lite = new api.LiteTopicConsumer({ ...common, topic })
    lite.eachMessage(listener)
    await lite.subscribe('name')
    await lite.start()
    return lite
  }
  const consumeMode = kind === 'pop' ? 'POP' : 'PULL'
  const push = new api.PushConsumer({ ...common, consumeMode, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
  if (kind === 'orderly') push.subscribe(topic, '*', listener, { orderly: true })
  else push.subscribe(topic, '*', listener)
  await push.start()
  return push
}

/** A short lease can run out on a busy machine, which counts as an attempt. */
const LONG_LEASE = { invisibleTimeMs: 30_000 }

let server: Server
let admin: rmq.Admin
let topics = 0
before(async () => {
  server = await rmq.startServer({ config: { messageDelayLevel: '1s 1s 1s 1s' } })
  admin = new rmq.Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
})
after(async () => {
  for (const each of [admin, server]) await each.shutdown()
})

for (const kind of ['pull', 'orderly', 'pop', 'lite'] as const) {
  const isOrdered = kind === 'orderly' || kind === 'lite'

  /** A new topic and group with these messages. `calls` has the body and the count of each call. */
  async function setUp(bodies: string[], given: object = {}) {
    const topic = `Kinds${++topics}`
    const attributes = { 'message.type': kind === 'lite' ? 'LITE' : 'NORMAL' }
    await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1, attributes })
    for (const body of bodies)
      await admin.messages.publish({ topic, body, ...(kind === 'lite' && { liteTopic: 'name' }) })
    const options = { namesrvAddr: server.nameServerAddress, retry: { attempts: 2, backoff: 50 }, ...given }
    const [calls, errors]: [string[], string[]] = [[], []]
    const consume = (listener: Listener) =>
      start(
        rmq,
        kind,
        topic,
        { ...options, onError: (error: Error) => errors.push(error.name) },
        (message, context) => {
          calls.push(`${message.body.toString()} ${message.reconsumeTimes}`)
          return listener(message, context)
        }
      )
    async function letter(): Promise<string> {
      await until('there is a dead letter', () => admin.messages.countDeadLetters(topic).then(Boolean, () => false))
      const found = []
      for await (const { body, failure } of admin.messages.deadLetters(topic))
        found.push(`${body.toString()} ${failure?.name}`)
      return found.join()
    }
    return { topic, options, calls, errors, consume, letter }
  }

  describe(`the listener of a ${kind} consumer`, { concurrency: true }, () => {
    it('gets its attempts, and then its message is a dead letter with the reason', async () => {
      const { calls, errors, consume, letter } = await setUp(['a'])
      await using _ = await consume(() => Promise.reject(new RangeError('no')))
      assert.deepEqual([await letter(), calls, errors], ['a RangeError', ['a 0', 'a 1'], ['RangeError', 'RangeError']])
    })

    it('ends the attempts with a NonRetryableError, also during the shutdown', async () => {
      const { calls, consume, letter } = await setUp(['a'])
      await using consumer = await consume(async (_message, { signal }) => {
        await once(signal, 'abort')
        throw new rmq.NonRetryableError('never')
      })
      await until('it runs', () => calls.length === 1)
      await consumer.shutdown()
      assert.equal(await letter(), 'a NonRetryableError')
    })

    it('uses no attempt, and is not reported, when the shutdown aborts it', async () => {
      const { calls, errors, consume } = await setUp(['a'], { retry: { attempts: 1 } })
      await using first = await consume((_message, { signal }) =>
        once(signal, 'abort').then(() => signal.throwIfAborted())
      )
      await until('it runs', () => calls.length === 1)
      await first.shutdown()
      await using _ = await consume(() => undefined)
      await until('it runs again', () => calls.length === 2)
      assert.deepEqual([calls, errors], [['a 0', 'a 0'], []])
    })

    it(`${isOrdered ? 'acknowledges' : 'cannot acknowledge'} by returning after its timeout`, async () => {
      const { calls, errors, consume } = await setUp(isOrdered ? ['a', 'b'] : ['a'], {
        consumeTimeoutMs: 300,
        ...LONG_LEASE
      })
      await using _ = await consume(async (_message, { timeoutSignal }) => {
        if (calls.length === 1) await once(timeoutSignal, 'abort')
      })
      await until('the second call has come', () => calls.length === 2)
      assert.deepEqual([calls, errors], [['a 0', isOrdered ? 'b 0' : 'a 1'], ['ConsumeTimeoutError']])
    })

    it('does not get a message that the deserializer rejects', async () => {
      const { calls, consume, letter } = await setUp(['{', '1'], { deserializer: rmq.jsonSerializer(), ...LONG_LEASE })
      await using _ = await consume(() => undefined)
      assert.match(await letter(), /^\{ \w+Error$/)
      await until('the other has come', () => calls.length === 1)
      assert.deepEqual(calls, ['1 0'])
    })

    it("is awaited by a shutdown from another consumer's listener", async () => {
      const [worker, control] = [await setUp(['a']), await setUp(['stop'])]
      const events: string[] = []
      await using other = await worker.consume(async (_message, { signal }) => {
        await once(signal, 'abort')
        // More round trips than a shutdown makes, so one that does not wait ends first.
        for (let trip = 0; trip < 20; trip++) await admin.topics.stats(worker.topic)
        events.push('finished')
      })
      await until('it runs', () => worker.calls.length === 1)
      await using _ = await control.consume(async () => {
        await other.shutdown()
        events.push('shut down')
      })
      await until('both have happened', () => events.length === 2)
      assert.deepEqual(events, ['finished', 'shut down'])
    })

    // With pulls, nobody learns that a process has died with a message.
    if (kind !== 'pop' && kind !== 'lite') return
    it('uses an attempt when it crashes the process', async () => {
      const { topic, options, calls, consume, letter } = await setUp(
        kind === 'lite' ? ['a', 'poison', 'c'] : ['poison']
      )
      const program = `(${start.toString()})(require(process.argv[1]), ...JSON.parse(process.argv[2]), ({ body }) => {
        if (body.toString() === 'poison') process.kill(process.pid, 'SIGKILL')
        if (body.toString() === 'c') process.exit()
      })`
      const args = ['-e', program, join(__dirname, '../../../ts/index.js'), JSON.stringify([kind, topic, options])]
      for (let run = 0; run < 2; run++) await once(execFile(process.execPath, args), 'exit')
      await using _ = await consume(() => undefined)
      assert.equal(await letter(), 'poison DeliveryLimitError')
      assert.ok(
        calls.every(call => call.startsWith('c')),
        calls.join()
      )
    })
  })
}
