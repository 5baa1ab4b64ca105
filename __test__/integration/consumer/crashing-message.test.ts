/** A message that kills each process that gets it, in pull mode. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MessageExt, Producer, PushConsumerInit } from '../../../ts/index.js'
import { Admin, PushConsumer } from '../../../ts/index.js'
import { KILLED, LISTENER_FAILURE, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { gateway, numbered, startProducer } from '../../support/clients/clients.js'
import { KillableRegistry } from '../../support/clients/killable.js'
import { topicWith } from '../../support/clients/pulling.js'
import { type LinkedServer, startBehindLink } from '../../support/servers/linked-server.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const GOOD = numbered('good', 20)

/** One process of a service. */
interface Life {
  readonly consumer: PushConsumer
  /** Resolves once it has been killed. */
  readonly ended: Promise<void>
  kill(): Promise<void>
}

type Handler = (body: string, life: Life, signal: AbortSignal) => Promise<unknown>

const hang = (signal: AbortSignal) => sleep(600_000, undefined, { signal })

/** Kills each of so many processes once it has called the handler with `fatal`. */
async function crash(times: number, fatal: string, start: (handler: Handler) => Promise<Life>, others: Handler) {
  const handler: Handler = (body, life, signal) => {
    if (body !== fatal) return others(body, life, signal)
    setImmediate(() => void life.kill())
    return hang(signal)
  }
  for (let count = 0; count < times; count++) await (await start(handler)).ended
}

describe('with retry.attempts', { concurrency: true }, () => {
  let server: LinkedServer
  let producer: Producer
  let admin: Admin
  before(async () => {
    server = await startBehindLink({})
    producer = await startProducer(server.direct)
    admin = new Admin({ namesrvAddr: server.direct.nameServerAddress })
    await admin.start()
  })
  after(async () => {
    await Promise.all([producer.shutdown(), admin.shutdown()])
    await server[Symbol.asyncDispose]()
  })

  async function live(
    topic: string,
    handler: Handler,
    own: Partial<PushConsumerInit> = {},
    orderly: boolean | 'orderingKey' = false
  ) {
    const [registry, end] = [new KillableRegistry(), gateway()]
    const onError = allow(KILLED, LISTENER_FAILURE, /ended without finishing this message/, /listener did not finish/)
    const common = { namesrvAddr: server.direct.nameServerAddress, retry: { attempts: 3 }, onError }
    const consumer = new PushConsumer({ ...common, consumerGroup: topic, instanceName: topic, ...own }, registry)
    const life: Life = { consumer, ended: end.passed, kill: () => registry.kill(consumer).then(end.open) }
    const listener = async ({ body }: MessageExt, { signal }: { signal: AbortSignal }): Promise<void> =>
      void (await handler(body.toString(), life, signal))
    if (orderly) consumer.subscribe(topic, '*', listener, { orderly })
    else consumer.subscribe(topic, '*', listener)
    await consumer.start()
    return life
  }

  async function deadLetters(group: string): Promise<MessageExt[]> {
    const letters = []
    if (!(await admin.topics.list({ all: true })).includes(`%DLQ%${group}`)) return []
    for await (const letter of admin.messages.deadLetters(group)) letters.push(letter)
    return letters
  }

  for (const [name, attempts, orderly, crashes] of [
    ['Concurrent', 3, false, 3],
    ['Orderly', 4, true, 4],
    ['Single', 1, false, 3]
  ] as const) {
    it(`only the cause becomes a dead letter, after ${crashes} crashes: ${name}, ${attempts} attempts`, async () => {
      await topicWith(producer, name, 4, ['bad', ...GOOD])
      const done = new Set<string>()
      let [count, isFixed] = [0, false]
      // Good calls are running at each crash, unless the member prevents that.
      const handler: Handler = async (body, life, signal) => {
        await sleep(body === 'bad' ? 20 : 100, undefined, { signal })
        if (body !== 'bad' || isFixed) return done.add(body)
        count++
        setImmediate(() => void life.kill())
        return hang(signal)
      }
      for (let start = 0; start < crashes; start++) {
        await (
          await live(name, handler, { retry: { attempts } }, orderly)
        ).ended
      }
      await using last = (await live(name, handler, { retry: { attempts } }, orderly)).consumer
      await until('the good ones are consumed', () => done.size === GOOD.length || count > crashes)
      assert.equal(count, crashes)
      const letters = await until(
        'there is a dead letter',
        async () => (await deadLetters(name)).length > 0 && deadLetters(name)
      )
      assert.deepEqual(
        letters.map(({ body }) => body.toString()),
        ['bad']
      )
      assert.match(letters[0]!.failure!.message, new RegExp(`${crashes} processes in a row`))
      await until('nothing is left', async () => (await last.health()).lag === 0)

      isFixed = true
      await admin.offsets.reset(name, name, 'begin')
      await until('the count has ended with the reset', () => done.has('bad'))
    })
  }

  it('a message of another group in the same process is not blamed', async () => {
    await topicWith(producer, 'Images', 1, ['bad'])
    await topicWith(producer, 'Mails', 1, ['slow'])
    let isDone = false
    const process: Life[] = []
    const killAll = () => Promise.all(process.splice(0).map(life => life.kill()))
    for (let crashes = 0; crashes < 3; crashes++) {
      const called = gateway()
      const mails = live('Mails', (_body, _life, signal) => sleep(2_500, 0, { signal }).then(() => (isDone = true)))
      const images = live('Images', (_body, _life, signal) => (called.open(), hang(signal)))
      process.push(...(await Promise.all([mails, images])))
      await called.passed
      await sleep(1_000)
      await killAll()
    }
    await using last = (await live('Mails', async () => (isDone = true))).consumer
    await until('it is finished', async () => (await last.health()).lag === 0)
    assert.deepEqual([isDone, await deadLetters('Mails')], [true, []])
  })

  it('after one crash, a long call holds up its queue only for a while', async () => {
    await topicWith(producer, 'Long', 1, ['long', 'quick'])
    const calls: string[] = []
    const handler: Handler = async (body, _life, signal) => calls.push(body) && body === 'long' && hang(signal)
    const first = await live('Long', handler)
    await until('both are called', () => calls.length === 2)
    await first.kill()
    await using second = (await live('Long', handler)).consumer
    await until('both are called again', () => calls.length === 4)
    assert.equal((await second.health()).healthy, true)
  })

  /** Lets a sound process finish the topic, and returns the dead letters. */
  async function recover(topic: string, orderly: boolean | 'orderingKey' = false): Promise<string[]> {
    await using last = (await live(topic, async () => undefined, {}, orderly)).consumer
    await until('it is finished', async () => (await last.health()).lag === 0)
    return (await deadLetters(topic)).map(({ body }) => body.toString())
  }

  it('restarts while all calls hang make no dead letter', async () => {
    await topicWith(producer, 'Hanging', 1, GOOD)
    for (let start = 0; start < 4; start++) {
      const called = gateway()
      const life = await live('Hanging', (_body, _life, signal) => (called.open(), hang(signal)))
      await called.passed
      await life.kill()
    }
    assert.deepEqual(await recover('Hanging'), [])
  })

  it('nor do crashes while the other messages fail', async () => {
    await topicWith(producer, 'Failing', 1, ['first', ...GOOD])
    await crash(
      4,
      'first',
      handler => live('Failing', handler),
      () => Promise.reject(new Error('the database is down'))
    )
    assert.ok(!(await recover('Failing')).includes('first'))
  })

  it('nor do crashes while only another topic succeeds', async () => {
    await topicWith(producer, 'Billing', 1, ['bill'])
    await topicWith(producer, 'Logins', 1, [])
    const start = async (handler: Handler) => {
      const life = await live('Billing', handler)
      life.consumer.subscribe('Logins', '*', () => undefined)
      await producer.send({ topic: 'Logins', body: 'login' })
      return life
    }
    await crash(4, 'bill', start, async () => undefined)
    assert.deepEqual(await recover('Billing'), [])
  })

  it('a message that is alone in its topic is blamed once another has succeeded', async () => {
    const topic = 'Lonely'
    await topicWith(producer, topic, 1, ['bad'])
    const start = (handler: Handler) => live(topic, handler)
    await crash(4, 'bad', start, async () => undefined)
    await producer.send({ topic, body: 'good' })
    await crash(1, 'bad', start, async () => undefined)
    assert.deepEqual(await recover(topic), ['bad'])
  })

  for (const [topic, orderly, overtaking, letters] of [
    ['ByQueue', true, [], []],
    ['ByKey', 'orderingKey', ['b1'], ['a1']]
  ] as const) {
    it(`the search for proof keeps the order: ${topic}`, async () => {
      await topicWith(producer, topic, 1, [])
      for (const body of ['a1', 'a2', 'b1', 'b2']) await producer.send({ topic, body, orderingKey: body[0]! })
      const start = (handler: Handler) => live(topic, handler, {}, orderly)
      await crash(2, 'a1', start, (_body, _life, signal) => hang(signal))
      const calls: string[] = []
      await crash(1, 'a1', start, async body => calls.push(body))
      assert.deepEqual([calls, await recover(topic, orderly)], [overtaking, letters])
    })
  }

  it('the cause is found if the first message of every orderly queue is a suspect', async () => {
    const topic = 'Suspects'
    await topicWith(producer, topic, 8, ['bad', ...GOOD.slice(0, 7)])
    const start = (handler: Handler) => live(topic, handler, {}, true)
    for (let crashes = 0; crashes < 2; crashes++) {
      let calls = 0
      const life = await start((_body, _life, signal) => (calls++, hang(signal)))
      await until('all are called', () => calls === 8)
      await life.kill()
    }
    let hasProof = false
    const succeed: Handler = (_body, _life, signal) => sleep(500, undefined, { signal }).then(() => (hasProof = true))
    // The cause may be the first to run.
    for (let crashes = 0; crashes < 8; crashes++) {
      await crash(1, 'bad', start, succeed)
      if (hasProof) break
    }
    assert.deepEqual(await recover(topic, true), ['bad'])
  })

  it('a process that always dies in its second call makes no dead letter', async () => {
    await topicWith(producer, 'ShortLived', 1, GOOD)
    for (let start = 0; start < 5; start++) {
      let calls = 0
      const handler: Handler = async (_body, life, signal) => {
        if (start > 0 && ++calls === 1) return
        setImmediate(() => void life.kill())
        await hang(signal)
      }
      await (
        await live('ShortLived', handler, { consumeThreadMax: 1 })
      ).ended
    }
    assert.deepEqual(await recover('ShortLived'), [])
  })

  /** Interrupts a slow call five times, and then expects it to succeed. */
  async function survives(
    topic: string,
    interrupt: (life: Life, isCalled: Promise<void>) => Promise<unknown>,
    work: (signal: AbortSignal) => Promise<unknown> = hang
  ) {
    await topicWith(producer, topic, 1, ['slow'])
    for (let start = 0; start < 5; start++) {
      const called = gateway()
      const life = await live(topic, (_body, _life, signal) => (called.open(), work(signal)), {
        awaitTerminationMillisWhenShutdown: 1_000
      })
      await interrupt(life, called.passed)
    }
    let isDone = false
    await using last = (await live(topic, async () => (isDone = true))).consumer
    await until('it is finished', async () => (await last.health()).lag === 0)
    assert.deepEqual([isDone, await deadLetters(topic)], [true, []])
  }

  it('shutdowns during its call make no dead letter', () =>
    survives('Deployed', async ({ consumer }, isCalled) => {
      await isCalled
      await consumer.shutdown()
    }))

  it('nor do shutdowns that end with a kill', () =>
    survives(
      'Impatient',
      async ({ consumer, kill }, isCalled) => {
        await isCalled
        void consumer.shutdown()
        // The grace period of the deployment.
        await sleep(500)
        await kill()
      },
      () => new Promise(() => undefined)
    ))

  it('nor does a process that dies soon after each start, whatever it is doing', () =>
    survives('Looping', async ({ kill, consumer }) => {
      await until('it has the message', async () => (await consumer.health()).queues.some(queue => queue.heldMessages))
      // The time is the cause here, not a wait for something.
      await sleep(1_000)
      await kill()
    }))

  it('nor do connections that are reset during an orderly call', async () => {
    await topicWith(producer, 'Reset', 1, ['slow', 'next'])
    const [slow, calls] = [gateway(), [] as string[]]
    const handler: Handler = async body => calls.push(body) && slow.passed
    await using consumer = (await live('Reset', handler, { namesrvAddr: server.nameServerAddress }, true)).consumer
    try {
      await until('the call runs', () => calls.length > 0)
      for (let resets = 0; resets < 5; resets++) {
        server.onBrokerConnection(connection => connection.reset())
        for (const connection of server.connections()) connection.reset()
        const held = async () => (await consumer.health()).queues.some(({ heldMessages }) => heldMessages > 0)
        await until('it has lost the queue', async () => !(await held()))
        server.onBrokerConnection(() => undefined)
        await until('it has the queue again', held)
      }
    } finally {
      slow.open()
    }
    await until('it goes on', () => calls.includes('next'))
    assert.deepEqual([calls, await deadLetters('Reset')], [['slow', 'next'], []])
  })
})
