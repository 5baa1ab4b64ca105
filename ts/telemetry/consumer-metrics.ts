import { channel } from 'node:diagnostics_channel'
import type { Attributes, ObservableResult, Counter, Meter, ObservableGauge } from '@opentelemetry/api'
import type { RunningConsumer } from '../consumer/member/running-consumers.js'
import { queueAttributes } from './attributes.js'

/** Running consumers add themselves to a list that is published here. */
const consumers = channel('rocketmq-native:consumers')

type Series = Map<string, { readonly attributes: Attributes; readonly lag: number }>

/** The metrics that come from the `health()` of this process's consumers. */
export class ConsumerMetrics {
  readonly #lag: ObservableGauge
  readonly #expired: Counter
  readonly #countedExpired = new WeakMap<RunningConsumer, number>()
  #previous: Series = new Map()
  #closed = false

  constructor(meter: Meter) {
    this.#lag = meter.createObservableGauge('rocketmq.consumer.lag.messages', {
      unit: '{message}',
      description: 'Messages of a queue that are stored and not consumed by the group.'
    })
    this.#expired = meter.createCounter('rocketmq.consumer.expired.messages', {
      unit: '{message}',
      description: 'Messages that the broker deleted before the group consumed them.'
    })
    this.#lag.addCallback(this.#observe)
  }

  /** The next collection zeroes the lag, and is the last one. */
  close(): void {
    this.#closed = true
  }

  /** The SDK repeats the last value of a series that is no longer observed, so a released queue gets 0 and an unknown lag NaN. */
  readonly #observe = async (result: ObservableResult): Promise<void> => {
    const running: RunningConsumer[] = []
    if (!this.#closed) consumers.publish(running)
    const current: Series = new Map()
    await Promise.all(running.map(consumer => this.#collect(consumer, current)))
    for (const [key, { attributes }] of this.#previous) if (!current.has(key)) result.observe(0, attributes)
    for (const { attributes, lag } of current.values()) result.observe(lag, attributes)
    this.#previous = current
    if (this.#closed && current.size === 0) this.#lag.removeCallback(this.#observe)
  }

  async #collect(consumer: RunningConsumer, series: Series): Promise<void> {
    const { consumerGroup } = consumer
    const { queues, expiredMessages = 0 } = await consumer.health()
    for (const { messageQueue, lag = NaN } of queues) {
      const attributes = queueAttributes(messageQueue.topic, consumerGroup, messageQueue)
      const key = `${consumerGroup}@${messageQueue.key}`
      // Broadcasting members share a series, which shows the slowest.
      series.set(key, { attributes, lag: Math.max(lag, series.get(key)?.lag ?? 0) })
    }
    const added = expiredMessages - (this.#countedExpired.get(consumer) ?? 0)
    if (added <= 0) return
    this.#countedExpired.set(consumer, expiredMessages)
    this.#expired.add(added, { 'messaging.consumer.group.name': consumerGroup })
  }
}
