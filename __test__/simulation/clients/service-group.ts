import { type MessageExt, type MessageQueue, PushConsumer, type PushConsumerOptions } from '../../../ts/index.js'
import { idOfBody } from '../model/body.js'
import type { World } from '../world.js'

/** Something that has happened to a queue. */
export interface QueueEvent {
  readonly brokerName: string
  readonly text: string
}

function lacking(some: readonly MessageQueue[], others: readonly MessageQueue[]): MessageQueue[] {
  return some.filter(mq => !others.some(({ key }) => key === mq.key))
}

/** The two members of a service. It notes each queue that changes hands, and each message that is handled again. */
export class ServiceGroup {
  /** The ids of the messages that its members have got. */
  readonly received = new Set<number>()
  readonly moves: QueueEvent[] = []
  readonly repeats: QueueEvent[] = []
  /** When a queue last changed hands. */
  changedAtMs = 0
  /** By member. */
  readonly #shares = new Map<string, readonly MessageQueue[]>()
  readonly #handled = new Set<string>()

  constructor(
    private readonly world: World,
    private readonly topic: string
  ) {}

  start(optionsOf: (name: string) => Partial<PushConsumerOptions>): Promise<PushConsumer[]> {
    this.#shares.clear()
    const create = (name: string): PushConsumer => {
      const consumer = new PushConsumer({
        ...optionsOf(name),
        consumerGroup: 'service',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        messageQueueListener: (topic, _all, share) => topic === this.topic && this.#noteShare(name, share)
      })
      consumer.subscribe(this.topic, '*', message => this.#handle(name, message))
      return consumer
    }
    return Promise.all(['first', 'second'].map(name => this.world.start(() => create(name))))
  }

  /** Empty if both members have queues, and each of so many queues has one owner. */
  problemOfDivision(queueCount: number): string {
    const shares = [...this.#shares.values()].map(share => share.map(({ key }) => key))
    const owned = shares.flat()
    const isShared = shares.length === 2 && shares.every(share => share.length > 0)
    const isExact = owned.length === queueCount && new Set(owned).size === queueCount
    return isShared && isExact ? '' : `the members have ${shares.join(' and ')}, of ${queueCount} queues`
  }

  #noteShare(name: string, share: readonly MessageQueue[]): void {
    const before = this.#shares.get(name) ?? []
    for (const { brokerName, key } of lacking(before, share))
      this.moves.push({ brokerName, text: `${name} lost ${key}` })
    for (const { brokerName, key } of lacking(share, before))
      this.moves.push({ brokerName, text: `${name} got ${key}` })
    this.world.trace.log(`${name} has ${share.map(({ key }) => key).join()}`)
    this.#shares.set(name, share)
    this.changedAtMs = performance.now()
  }

  /** A message that is stored twice has two places, so it is no repetition. */
  #handle(name: string, { body, brokerName, queueId, queueOffset }: MessageExt): void {
    const id = idOfBody(body)
    const place = `message ${id} at ${brokerName}:${queueId}:${queueOffset.toString()}`
    if (this.#handled.has(place)) this.repeats.push({ brokerName, text: `${name} got ${place} again` })
    this.#handled.add(place)
    this.received.add(id)
  }
}
