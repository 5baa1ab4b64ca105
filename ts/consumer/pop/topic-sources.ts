import type { SubscriptionData } from '../../client/heartbeat.js'
import { MessageQueue } from '../../message/message-queue.js'
import type { QueueData } from '../../route/topic-route-data.js'
import type { RetryOptions } from '../config/retry.js'
import type { ReadingOptions } from '../member/deserializing.js'
import type { GroupMember } from '../member/group-member.js'
import type { SharedQueue } from '../member/popping.js'
import { Intake } from './intake.js'
import type { PopSink } from './receiver.js'
import { Receiver } from './receiver.js'
import { Sources } from './sources.js'
import { TopicSource } from './topic-source.js'

/** The receiver of a member that pops the topics to which it subscribes. */
export function receiverOfTopics(
  member: GroupMember,
  sink: PopSink,
  options: ReadingOptions & { readonly retry: RetryOptions }
): Receiver {
  return new Receiver(member, sink, options.retry, receiver => new TopicSources(receiver, sink, options))
}

/** The sources of a member that pops topics, and what they share. */
export class TopicSources extends Sources<TopicSource> {
  readonly receiver: Receiver
  readonly sink: PopSink
  readonly intake: Intake
  /** Topics that did not exist when they were subscribed to. */
  readonly #wereMissing = new Set<string>()
  /** Set once this member has begun to take itself off the remoting port of a proxy. */
  #withdrawal: Promise<void> | undefined

  constructor(receiver: Receiver, sink: PopSink, options: ReadingOptions) {
    super(receiver.member)
    this.receiver = receiver
    this.sink = sink
    this.intake = new Intake(receiver.member, receiver.leases, receiver.retries, options, sink.ownFilter)
  }

  get queues(): SharedQueue[] {
    const { routes } = this.member.instance
    const held = new Map<string, number>()
    for (const { topic, brokerName, queueId } of this.receiver.checkpoints) {
      const { key } = new MessageQueue(topic, brokerName, queueId)
      held.set(key, (held.get(key) ?? 0) + 1)
    }
    return this.all.flatMap(({ subscription: { topic }, brokerName, error }) => {
      const length = routes.get(topic)?.queueDatas.find(data => data.brokerName === brokerName)?.readQueueNums ?? 0
      return Array.from({ length }, (_, queueId) => {
        const mq = new MessageQueue(topic, brokerName, queueId)
        return { mq, heldMessages: held.get(mq.key) ?? 0, ...(error && { error }) }
      })
    })
  }

  /** The first heartbeat has just created the retry topic. */
  async prepare(): Promise<void> {
    const { instance, retryTopic } = this.member
    if (instance.routes.get(retryTopic) === undefined) await instance.updateTopicRoute(retryTopic)
  }

  shareOf(count: number): number {
    return Math.ceil(count / Math.max(1, this.subscribed.length))
  }

  /** A topic that does not exist yet is read from its first message. */
  override topicMissing(topic: string): void {
    this.#wereMissing.add(topic)
  }

  override update(): TopicSource[] {
    const { current } = this.member.subscriptions
    for (const topic of this.#wereMissing) if (!current.has(topic)) this.#wereMissing.delete(topic)
    return super.update()
  }

  /** Replaces a source whose address now belongs to a proxy, or no longer does. */
  async move(former: TopicSource): Promise<TopicSource> {
    const { subscription, brokerName, isBehindProxy } = former
    const moved = isBehindProxy ? this.create(subscription, brokerName) : await this.#behindProxy(former)
    if (former.isStopped) moved.stop()
    else this.replaceAll(this.all.map(source => (source === former ? moved : source)))
    return moved
  }

  protected create(subscription: SubscriptionData, brokerName: string): TopicSource {
    const fromFirstOffset =
      this.member.config.consumeFromWhere === 'CONSUME_FROM_FIRST_OFFSET' || this.#wereMissing.has(subscription.topic)
    return new TopicSource(this, subscription, brokerName, fromFirstOffset)
  }

  protected override isReadable(data: QueueData): boolean {
    return super.isReadable(data) && data.readQueueNums > 0
  }

  async #behindProxy({ subscription, brokerName, fromFirstOffset }: TopicSource): Promise<TopicSource> {
    const { instance, config } = this.member
    const { ProxySource } = await import('./proxy-source.js')
    const source = new ProxySource(this, subscription, brokerName, fromFirstOffset)
    // Some clouds allow only one protocol within a group, and the first heartbeat has gone over remoting.
    this.#withdrawal ??= instance.withdrawConsumer(config.consumerGroup)
    await Promise.all([this.#withdrawal, source.storeStart()])
    return source
  }
}
