import { Producer, PushConsumer, TransactionProducer } from '../../../ts/index.js'
import { idOfBody } from '../model/body.js'
import { TOPICS } from '../model/model.js'
import type { World } from '../world.js'
import { clientOptions } from './options.js'
import { decide } from './producers.js'

export const SERVICE_TOPIC = TOPICS[0]

/** The clients of an application. They have the default options, because short intervals would hide a stale route. */
export class Service {
  /** The ids of the messages that its consumers have got. */
  readonly received = new Set<number>()
  producer!: Producer
  transactional!: TransactionProducer
  #consumer: PushConsumer | undefined

  constructor(private readonly world: World) {}

  get isRunning(): boolean {
    return this.#consumer !== undefined
  }

  /** @param pollsOften makes the periodic lookup of routes meet each fault, which it rarely does by default */
  async start(pollsOften: boolean): Promise<void> {
    const { world } = this
    const options = (name: string) => {
      const { namesrvAddr, clientIP, instanceName, onError } = clientOptions(world.cluster, world.trace, name)
      return { namesrvAddr, clientIP, instanceName, onError, ...(pollsOften && { pollNameServerInterval: 500 }) }
    }
    this.producer = await world.start(() => new Producer({ ...options('producer'), producerGroup: 'service' }))
    this.transactional = await world.start(
      () =>
        new TransactionProducer({
          ...options('transactions'),
          producerGroup: 'transactions',
          transactionListener: {
            checkLocalTransaction: ({ body }) => decide(world.model.messages.get(idOfBody(body))!)
          }
        })
    )
    this.#consumer = await world.start(() => {
      const consumer = new PushConsumer({
        ...options('consumer'),
        consumerGroup: 'service',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
      })
      consumer.subscribe(SERVICE_TOPIC, '*', ({ body }) => void this.received.add(idOfBody(body)))
      return consumer
    })
  }

  async stop(): Promise<void> {
    if (this.#consumer === undefined) return
    const clients = [this.producer, this.transactional, this.#consumer]
    this.#consumer = undefined
    await this.world.wait.during('a shutdown', Promise.all(clients.map(client => client.shutdown())))
  }
}
