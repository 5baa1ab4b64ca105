import { setTimeout as sleep } from 'node:timers/promises'
import type { BatchContext, MessageExt } from '../../../ts/index.js'
import { keyOf } from '../model/topic.js'
import { type Delivery, checkDelivery } from '../oracle/delivery.js'
import type { Member } from './member.js'

/** The application's code in a member: it blocks and fails as each message says, and records that in the model. */
export class Listener {
  readonly inFlight = new Set<Delivery>()

  constructor(private readonly member: Member) {}

  /**
   * @param fail takes each failed message. Without it, those behind the first failure fail with it
   * @returns how many messages succeeded
   */
  async process(batch: readonly MessageExt[], signal: AbortSignal, fail?: BatchContext['fail']): Promise<number> {
    const { world, subscriber, name } = this.member
    const deliveries = batch.map(message => this.#receive(message))
    try {
      await sleep(1)
      while (deliveries.some(({ message }) => message.spec.blocks && message.id > world.model.unblockedAt)) {
        await sleep(20, undefined, { signal })
      }
    } finally {
      for (const delivery of deliveries) this.inFlight.delete(delivery)
    }
    let succeeded = 0
    for (const [at, { message }] of deliveries.entries()) {
      const isBehindFailure = fail === undefined && at > succeeded
      const fails =
        isBehindFailure || (subscriber.canRetry && subscriber.of(message).failures < (message.spec.fails ?? 0))
      if (fails) fail?.(batch[at]!, new Error('planned failure'))
      else succeeded++
      subscriber.record(message, !fails, world.model.next())
      world.trace.count(fails ? 'failed' : 'consumed', `${message.id} by ${name}`)
    }
    return succeeded
  }

  #receive(received: MessageExt): Delivery {
    const { world, subscriber, name } = this.member
    try {
      const delivery = checkDelivery(this.member, received)
      this.member.values?.check(received)
      const key = keyOf(delivery)
      world.trace.log(`${name} gets ${key} of ${delivery.isRetry ? 'its retry topic' : received.topic}`)
      if (!delivery.isRetry && !subscriber.firstDeliveredAt.has(key)) {
        subscriber.firstDeliveredAt.set(key, world.model.next())
      }
      if (delivery.isRetry) subscriber.firstDeliveredAt.set(`retry ${key}`, world.model.next())
      subscriber.of(delivery.message).deliveries++
      this.inFlight.add(delivery)
      return delivery
    } catch (error) {
      world.wait.fail(error)
      throw error
    }
  }
}
