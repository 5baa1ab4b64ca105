import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Message, MessageExt, Producer, jsonSerializer } from '../../../ts/index.js'
import type { MessageInit } from '../../../ts/index.js'
import { toMessage } from '../../../ts/producer/send/sendable.js'
import { MessageWritable } from '../../../ts/producer/writable.js'
import { FROM_STORE } from '../../../ts/store/record-reader.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../support/fakes/records.js'

const INIT = { topic: 'T', body: 'b' }

/** A class of a program's own; what it has besides is none of our business. */
class Order {
  readonly key = 5
  readonly topic = 'T'
  constructor(readonly body: string) {}
  get tags(): string {
    return 'A'
  }
}

describe('a field of a message whose name is misspelt', () => {
  const wrong: Record<string, string> = {
    key: 'orderingKey or keys',
    Keys: 'keys',
    kyes: 'keys',
    tag: 'tags',
    TAGS: 'tags',
    headers: 'properties',
    userProperties: 'properties',
    propertys: 'properties',
    delay: 'delayMs',
    delayMS: 'delayMs',
    delay_ms: 'delayMs',
    delayTime: 'delayTimeMs',
    deliveryTimestamp: 'deliverAt',
    deliverat: 'deliverAt',
    waitStoreMsgOk: 'waitStoreMsgOK',
    flags: 'flag'
  }
  for (const [name, meant] of Object.entries(wrong)) {
    it(`is refused: ${name} for ${meant}`, () => {
      const error = { code: 'RMQ_ARGUMENT', message: `a message has no field ${name}; did you mean ${meant}?` }
      for (const init of [{ ...INIT, [name]: 'x' }, Object.assign(Object.create(null), INIT, { [name]: 'x' })]) {
        assert.throws(() => new Message(init as MessageInit), error)
        assert.throws(() => toMessage(init as MessageInit, jsonSerializer()), error)
      }
    })
  }

  it('is told instead of the body that is missing', () => {
    assert.throws(() => new Message({ topic: 'T', value: 'x' } as object as MessageInit), /did you mean body\?/)
  })

  it('fails a send, and a write to a stream', async () => {
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    await using producer = new Producer({ producerGroup: 'g', namesrvAddr: '127.0.0.1:1' }, registryOf(remoting))
    await producer.start()
    await assert.rejects(
      producer.send({ ...INIT, key: 'k' } as MessageInit),
      /no field key; did you mean orderingKey or keys\?/
    )
    const stream = producer.asWritable({ topic: 'T' })
    const failed = new Promise<Error>(resolve => stream.once('error', resolve))
    stream.write({ body: 'b', key: 'k' })
    assert.match((await failed).message, /no field key; did you mean orderingKey or keys\?/)
    assert.deepEqual(remoting.sends, [])
  })
})

describe('what an object has besides the fields of a message', () => {
  it('is left alone when it is no misspelt one', () => {
    const received = new MessageExt(recordsAt([5]), 0, FROM_STORE)
    const more = { id: 1, createdAt: new Date(), type: 'order', priority: 'high', attributes: {}, lag: 1, size: 2 }
    const { properties: _, ...noted } = received.toJSON() as { properties: object }
    for (const init of [more, noted, { key: undefined }, { tag: 'A', tags: 'B' }]) {
      assert.equal(new Message({ ...init, ...INIT }).topic, 'T')
    }
  })

  it('is left alone when the object is of a class', () => {
    for (const message of [new Message(new Order('b')), toMessage(new Order('b'), { serialize: String })]) {
      assert.deepEqual([message.topic, message.body.toString(), message.tags, message.keys], ['T', 'b', 'A', undefined])
    }
  })

  it('does not keep a received message from being written to a stream', () => {
    const sent: Message[] = []
    const stream = new MessageWritable(message => void sent.push(toMessage(message, undefined)), undefined, {})
    const received = new MessageExt(recordsAt([5]), 0, FROM_STORE)
    stream.write(received)
    assert.deepEqual([sent[0]!.topic, sent[0]!.body], [received.topic, received.body])
    stream.destroy()
  })
})
