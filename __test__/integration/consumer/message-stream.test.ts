/** Loops and Readables over the messages of a group: what counts as consumed, and what comes again. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { pipeline } from 'node:stream/promises'
import { after, before, describe, it } from 'node:test'
import type { LitePullConsumer, LitePullConsumerOptions, MessageExt, Producer, Server } from '../../../ts/index.js'
import { startServer } from '../../../ts/index.js'
import { gateway, numbered, startProducer } from '../../support/clients/clients.js'
import { startPullConsumer, take, textsOf, topicWith } from '../../support/clients/pulling.js'
import { until } from '../../support/until.js'

describe('a stream of messages', () => {
  let server: Server
  let producer: Producer & AsyncDisposable
  before(async () => {
    server = await startServer()
    producer = await startProducer(server)
  })
  after(async () => {
    await producer.shutdown()
    await server.shutdown()
  })

  /** A consumer of a topic of its own, which has one queue with these messages. */
  async function reading(
    topic: string,
    texts: readonly string[],
    options: Partial<LitePullConsumerOptions> = {}
  ): Promise<LitePullConsumer> {
    await topicWith(producer, topic, 1, texts)
    return startPullConsumer(server, topic, options)
  }

  it('gives the next loop what the last one had not acknowledged, and no more', async () => {
    const topic = 'Left'
    await using consumer = await reading(topic, numbered('m', 10))
    assert.deepEqual(textsOf(await take(consumer.messages(), 4)), numbered('m', 4))
    const [again] = await take(consumer.messages(), 1)
    assert.deepEqual(textsOf([again!]), numbered('m', 1, 3))
    assert.deepEqual([consumer.ack(again!), consumer.ack(again!)], [true, false])
    assert.deepEqual(textsOf(await take(consumer.messages(), 6)), numbered('m', 6, 4))
  })

  it('gives the next member what a loop that failed had not acknowledged', async () => {
    const topic = 'Failed'
    {
      await using consumer = await reading(topic, numbered('m', 10))
      const failing = async (): Promise<void> => {
        for await (const message of consumer.messages())
          if (message.queueOffset.toNumber() === 6) throw new Error('six')
      }
      await assert.rejects(failing(), /six/)
    }
    await using consumer = await startPullConsumer(server, topic)
    assert.deepEqual(textsOf(await take(consumer.messages(), 4)), numbered('m', 4, 6))
  })

  it('moves the offset past a message only when it is acknowledged', async () => {
    const topic = 'Explicit'
    {
      await using consumer = await reading(topic, numbered('m', 6))
      const queue = consumer.assignment.bind(consumer)
      const messages = consumer.messages({ autoAck: false })
      const taken: MessageExt[] = []
      for (let i = 0; i < 6; i++) taken.push((await messages.next()).value as MessageExt)
      for (const i of [0, 1, 3, 5]) consumer.ack(taken[i]!)
      assert.equal((await consumer.committed(queue()[0]!)).toNumber(), 2)
      await messages.return!()
      assert.deepEqual(textsOf(await take(consumer.messages(), 2)), ['m0002', 'm0004'])
    }
    await using consumer = await startPullConsumer(server, topic)
    assert.deepEqual(textsOf(await take(consumer.messages(), 2)), ['m0004', 'm0005'])
  })

  it('ends when its signal fires, and the message at hand counts', async () => {
    const topic = 'Aborted'
    await using consumer = await reading(topic, numbered('m', 10))
    const stop = new AbortController()
    const texts: string[] = []
    for await (const message of consumer.messages({ signal: stop.signal })) {
      texts.push(message.body.toString())
      if (texts.length === 3) stop.abort()
    }
    assert.deepEqual(texts, numbered('m', 3))
    assert.deepEqual(textsOf(await take(consumer.messages(), 7)), numbered('m', 7, 3))
  })

  it('shares its messages with other loops', async () => {
    const topic = 'Shared'
    await using consumer = await reading(topic, numbered('m', 20))
    const stop = new AbortController()
    const texts: string[] = []
    const loop = async (): Promise<void> => {
      for await (const message of consumer.messages({ signal: stop.signal })) {
        if (texts.push(message.body.toString()) === 20) stop.abort()
      }
    }
    await Promise.all([loop(), loop(), loop()])
    assert.deepEqual(texts.toSorted(), numbered('m', 20))
  })

  it('has a shutdown wait for the message at hand, which does not come again', async () => {
    const topic = 'Ended'
    const gate = gateway()
    const consumer = await reading(topic, numbered('m', 5))
    const texts: string[] = []
    const loop = (async () => {
      for await (const message of consumer.messages()) {
        texts.push(message.body.toString())
        if (texts.length === 2) await gate.passed
      }
    })()
    await until('the second is at hand', () => texts.length === 2, { everyMs: 5 })
    const ended = consumer.shutdown()
    gate.open()
    await Promise.all([ended, loop])
    assert.deepEqual(texts, numbered('m', 2))
    await using next = await startPullConsumer(server, topic)
    assert.deepEqual(textsOf(await take(next.messages(), 3)), numbered('m', 3, 2))
  })

  it('has a shutdown wait for the last message of a Readable', async () => {
    const reported: Error[] = []
    const consumer = await reading('EndedPipe', ['last'], { onError: error => reported.push(error) })
    const readable = consumer.asReadable()
    const [message] = await once(readable, 'data')
    const ended = consumer.shutdown()
    await once(readable, 'close')
    await producer.send({ topic: 'EndedPipe', body: 'next' })
    consumer.ack(message)
    await ended
    assert.deepEqual(reported, [])
    await using next = await startPullConsumer(server, 'EndedPipe')
    assert.deepEqual(textsOf(await take(next.messages(), 1)), ['next'])
  })

  it('refuses a misspelt autoAck, which would acknowledge what is not done', async () => {
    await using consumer = await reading('Misspelt', [])
    assert.throws(() => consumer.messages({ autoack: false } as never), /did you mean autoAck/)
  })

  it('tells what a shutdown left undone after its deadline', async () => {
    const topic = 'Undone'
    const reported: string[] = []
    const consumer = await reading(topic, numbered('m', 2), {
      awaitTerminationMillisWhenShutdown: 1,
      onError: (error, doing) => reported.push(`${doing}: ${error.message}`)
    })
    await consumer.messages().next()
    await consumer.shutdown()
    assert.match(
      reported.join(),
      /^shutting down: not acknowledged, and will be redelivered: MessageExt \[topic=Undone,.*queueOffset=0/
    )
  })

  it('reads no further ahead than its options allow', async () => {
    const topic = 'Ahead'
    await producer.createTopic('TBW102', topic, 1)
    await Promise.all(numbered('m', 500).map(body => producer.send({ topic, body })))
    let readTo = 0
    const rpcHook = {
      doBeforeRequest: () => undefined,
      doAfterResponse: (_address: string, _request: unknown, response?: { extFields: Record<string, string> }) => {
        readTo = Math.max(readTo, Number(response?.extFields['nextBeginOffset'] ?? 0))
      }
    }
    await using consumer = await startPullConsumer(server, topic, { pullThresholdForQueue: 20, rpcHook })
    for await (const message of consumer.messages()) {
      const next = message.queueOffset.toNumber() + 1
      assert.ok(readTo <= next + 20 + 10, `${readTo} was read when ${next} came`)
      if (next === 500) break
    }
  })

  it('is a Readable: what a pipeline that failed had not acknowledged comes again', async () => {
    const topic = 'Piped'
    await using consumer = await reading(topic, numbered('m', 30))
    const texts: string[] = []
    const upTo = (count: number, end: () => void) => async (messages: AsyncIterable<MessageExt>) => {
      for await (const message of messages) {
        if (texts.length === count) end()
        else {
          texts.push(message.body.toString())
          consumer.ack(message)
        }
      }
    }
    const failing = pipeline(
      consumer.asReadable(),
      upTo(12, () => {
        throw new Error('full')
      })
    )
    await assert.rejects(failing, /full/)
    const stop = new AbortController()
    const rest = pipeline(
      consumer.asReadable({ signal: stop.signal }),
      upTo(30, () => undefined)
    )
    await until('the rest has come', () => texts.length === 30, { everyMs: 5 })
    stop.abort()
    await rest
    assert.deepEqual(texts, numbered('m', 30))
  })

  it('has a message come again later that is sent back', async () => {
    const topic = 'SentBack'
    await using consumer = await reading(topic, ['fails once'])
    for await (const message of consumer.messages()) {
      if (message.reconsumeTimes === 1) break
      await consumer.sendMessageBack(message, 1)
    }
  })
})
