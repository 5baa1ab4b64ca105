import { Producer, type PushConsumer, type QueueHealth, TransactionProducer } from '../../../ts/index.js'
import { idOfBody } from '../model/body.js'
import { TOPICS } from '../model/model.js'
import type { World } from '../world.js'
import { clientOptions } from './options.js'
import { decide } from './producers.js'
import { ServiceGroup } from './service-group.js'

export const SERVICE_TOPIC = TOPICS[0]

function describe({ messageQueue, lag, waitsFor, error }: QueueHealth): string {
  return `${messageQueue.key} has a lag of ${lag}, waits for ${waitsFor}, and has the error ${error?.message}`
}

/** The clients of an application. They have the default options, because short intervals would hide a stale route. */
export class Service {
  readonly group: ServiceGroup
  producer!: Producer
  transactional!: TransactionProducer
  #members: PushConsumer[] = []
  #pollsOften = false

  constructor(private readonly world: World) {
    this.group = new ServiceGroup(world, SERVICE_TOPIC)
  }

  get isRunning(): boolean {
    return this.#members.length > 0
  }

  /** @param pollsOften makes the periodic lookup of routes meet each fault, which it rarely does by default */
  async start(pollsOften: boolean): Promise<void> {
    const { world } = this
    this.#pollsOften = pollsOften
    this.producer = await this.startProducer()
    this.transactional = await world.start(
      () =>
        new TransactionProducer({
          ...this.optionsOf('transactions'),
          producerGroup: 'transactions',
          transactionListener: {
            checkLocalTransaction: ({ body }) => decide(world.model.messages.get(idOfBody(body))!)
          }
        })
    )
    this.#members = await this.group.start(name => this.optionsOf(name))
  }

  startProducer(): Promise<Producer> {
    return this.world.start(() => new Producer({ ...this.optionsOf('producer'), producerGroup: 'service' }))
  }

  /** Only the first member polls often, so that the two learn of a change at different times. */
  optionsOf(name: string) {
    const { namesrvAddr, clientIP, instanceName, onError } = clientOptions(this.world.cluster, this.world.trace, name)
    const pollsOften = this.#pollsOften && name !== 'second'
    return { namesrvAddr, clientIP, instanceName, onError, ...(pollsOften && { pollNameServerInterval: 500 }) }
  }

  /** What its members say about their queues. */
  async describe(): Promise<string> {
    const reports = await Promise.all(this.#members.map(member => member.health()))
    const queues = reports.flatMap(({ queues: all }) => all).filter(({ lag }) => lag !== 0)
    return queues.map(describe).join('\n')
  }

  async stop(): Promise<void> {
    if (!this.isRunning) return
    const clients = [this.producer, this.transactional, ...this.#members]
    this.#members = []
    await this.world.wait.during('a shutdown', Promise.all(clients.map(client => client.shutdown())))
  }
}
