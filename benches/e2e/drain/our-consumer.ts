/** Our consumers, with default options unless a row names one. Arguments: LIBRARY NAME_SERVER. */
import type { MessageExt, PushConsumerOptions, PushConsumer as Push } from '../../../ts/index.js'
import { loadClient } from '../real/library.js'
import { TAGS, bodiesOf, requestFor } from '../real/messages.js'
import { EVENT } from '../real/rows.js'
import { type Meter, serveConsumer } from './meter.js'
import type { ReceiveRequest, Way } from './ways.js'

interface Order {
  readonly id: string
}

const [library = '', namesrvAddr = ''] = process.argv.slice(2)
const { LitePullConsumer, PushConsumer, defineTopic, jsonSerializer } = loadClient(library)

const forEachTag = <T>(value: T): Record<string, T> => Object.fromEntries(TAGS.map(tag => [tag, value]))

function waysOf({ topic, group }: ReceiveRequest, meter: Meter): Record<Way, () => Promise<void>> {
  const settings = { namesrvAddr, consumerGroup: group, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
  const plain = (message: MessageExt) => meter.count(message.bodyLength)
  function push(subscribe: (consumer: Push) => void, options: Partial<PushConsumerOptions> = {}) {
    const consumer = new PushConsumer({ ...settings, ...options })
    subscribe(consumer)
    return consumer.start()
  }
  const handle = (handler: (message: MessageExt) => unknown, options?: Partial<PushConsumerOptions>) =>
    push(consumer => consumer.subscribe(topic, '*', handler), options)

  return {
    async parse() {
      const bodyOf = bodiesOf(requestFor(EVENT))
      for (let n = 0; ; n++) meter.count((JSON.parse(bodyOf(n).toString()) as Order).id)
    },
    handler: () => handle(plain),
    fields: () =>
      handle(message => {
        meter.count(message.msgId && message.tags && message.keys && message.getUserProperty('tenant'))
      }),
    json: () => handle(message => meter.count(message.json<Order>().id)),
    awaited: () => handle(async message => meter.count(message.json<Order>().id)),
    typed() {
      const orders = defineTopic(topic, forEachTag(jsonSerializer<Order>()))
      const handlers = forEachTag(({ value }: { value: Order }) => meter.count(value.id))
      return push(consumer => consumer.subscribe(orders, handlers))
    },
    orderly: () => push(consumer => consumer.subscribe(topic, '*', plain, { orderly: 'orderingKey' })),
    async traced() {
      const { traceSampled } = await import('../real/sampled-tracing.js')
      traceSampled(0.01, library)
      await handle(plain)
    },
    async loop() {
      const consumer = new LitePullConsumer(settings)
      consumer.subscribe(topic)
      await consumer.start()
      for await (const message of consumer.messages()) meter.count(message.bodyLength)
    },
    batch: () =>
      push(
        consumer => {
          consumer.subscribe(topic)
          consumer.registerMessageListener(messages => {
            for (const message of messages) meter.count(message.bodyLength)
          })
        },
        { consumeMessageBatchMaxSize: 32 }
      ),
    batchHandler() {
      const consumer = new PushConsumer({ ...settings, deserializer: jsonSerializer<Order>() })
      const handler = (messages: readonly { value: Order }[]) => {
        for (const { value } of messages) meter.count(value.id)
      }
      consumer.subscribeBatches(topic, '*', handler, { maxMessages: 500, maxWaitMs: 0 })
      return consumer.start()
    },
    pop: () => handle(plain, { consumeMode: 'POP' })
  }
}

void serveConsumer((request, meter) => waysOf(request, meter)[request.way]())
