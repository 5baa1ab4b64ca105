/** No acknowledged message is lost, repeated or changed, whatever the server's release. */
import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import { it } from 'node:test'
import { type MessageInit, type Producer, selectMessageQueueByHash } from '../../../ts/index.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'
import { type Deployment, prepareTopic } from './messaging.js'

const PER_KIND = 150
/** A proxy drops responses while 64 KiB of them wait (`AbstractRemotingActivity.java#writeResponse`). */
const PER_KIND_AT_PROXY = 20
const PRODUCERS = 2

interface Kind {
  /** The `message.type` that Apache's proxy demands. */
  readonly type?: string
  readonly fields?: (index: number) => Partial<MessageInit>
  readonly send?: (producer: Producer, messages: MessageInit[]) => Promise<unknown>
}

const concurrently = (producer: Producer, messages: MessageInit[]) =>
  Promise.all(messages.map(message => producer.send(message)))

const withCallback = (producer: Producer, message: MessageInit) =>
  new Promise((resolve, reject) => producer.send(message, (error, result) => (error ? reject(error) : resolve(result))))

const inTens = (messages: MessageInit[]): MessageInit[][] =>
  Array.from({ length: messages.length / 10 }, (_, at) => messages.slice(10 * at, 10 * at + 10))

const KINDS: Record<string, Kind> = {
  plain: {},
  keyless: { fields: () => ({ keys: undefined }) },
  compressed: { fields: index => ({ body: `${index}`.padEnd(5_000, '.') }) },
  startTime: { fields: () => ({ properties: { __STARTDELIVERTIME: '1' } }) },
  ordered: { type: 'FIFO', fields: index => ({ orderingKey: `key${index % 10}` }) },
  delayed: { type: 'DELAY', fields: () => ({ delayTimeLevel: 1 }) },
  callback: { send: (producer, messages) => Promise.all(messages.map(message => withCallback(producer, message))) },
  selector: {
    send: (producer, messages) =>
      Promise.all(messages.map((message, index) => producer.send(message, selectMessageQueueByHash, index % 10)))
  },
  stream: { send: (producer, messages) => pipeline(messages, producer.asWritable()) },
  sendBatch: { send: (producer, messages) => Promise.all(inTens(messages).map(some => producer.sendBatch(some))) }
}

const LIST: Kind = { send: (producer, messages) => Promise.all(inTens(messages).map(some => producer.send(some))) }

/**
 * Defines the test.
 *
 * @param takesLists false where the list of `send()` is refused, or is the application's own risk
 */
export function itDeliversEverySend(prefix: string, deployment: () => Deployment, takesLists = true): void {
  it('delivers each of many concurrent sends of every kind once, with its properties', async () => {
    const at = deployment()
    const types = ['NORMAL', 'FIFO', 'DELAY']
    const topics = await Promise.all(types.map(type => prepareTopic(at, `${prefix}Every${type}`, type)))
    const sent: MessageInit[] = []
    const perKind = at.isProxy ? PER_KIND_AT_PROXY : PER_KIND

    const sendAll = async (instanceName: string): Promise<void> => {
      await using producer = await startProducer(at, { ...topics[0]!.sending, instanceName })
      const kinds = Object.entries(takesLists ? { ...KINDS, list: LIST } : KINDS)
      // The second round finds the producer warm.
      for (const round of [1, 2]) {
        const sends = kinds.map(([name, { type = 'NORMAL', fields, send = concurrently }]) => {
          const messages = numbered(`${instanceName}-${round}-${name}-`, perKind).map((id, index): MessageInit => {
            const own = fields?.(index)
            const { topic } = topics[types.indexOf(type)]!
            return {
              topic,
              body: id,
              tags: `tag${index % 3}`,
              keys: id,
              ...own,
              properties: { id, ...own?.properties }
            }
          })
          sent.push(...messages)
          return send(producer, messages)
        })
        await Promise.all(sends)
      }
    }
    await Promise.all(numbered(`${prefix}sender`, PRODUCERS).map(sendAll))

    for (const { topic, consuming } of topics) {
      const expected = sent.filter(message => message.topic === topic)
      await using consumer = await TestConsumer.start(at, { ...consuming, topic })
      await until(
        `the ${expected.length} messages of ${topic} arrive`,
        () => consumer.received.length >= expected.length
      )
      const byId = new Map(consumer.received.map(message => [message.getProperty('id'), message]))
      assert.deepEqual([byId.size, consumer.received.length], [expected.length, expected.length])
      for (const { body, tags, keys, orderingKey, properties } of expected) {
        const names = Object.keys(properties!)
        const message = byId.get(Object.values(properties!)[0])!
        assert.deepEqual(
          [
            `${message.body}`,
            message.tags,
            message.keys,
            message.orderingKey,
            names.map(name => message.getProperty(name))
          ],
          [body, tags, keys, orderingKey, Object.values(properties!)]
        )
        assert.notEqual(message.getProperty('TRACE_ON'), 'false')
      }
    }
  })
}
