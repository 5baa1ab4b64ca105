import { RETENTION_MS } from '../system/settings.js'
import { mixedBody } from './body.js'
import { type MessageSpec, SentMessage } from './message.js'
import type { Subscriber } from './subscriber.js'
import { Timeline } from './time.js'
import { Topic } from './topic.js'

/** Every group subscribes to both. */
export const TOPICS = ['A', 'B'] as const
/** On the other topic, producers find out that priorities have no effect. */
export const PRIORITY_TOPIC = TOPICS[1]

/** What was sent, stored and consumed. The oracle judges the system by it. */
export class Model {
  readonly time = new Timeline()
  readonly messages = new Map<number, SentMessage>()
  /** Those that exist now. */
  readonly topics = new Map<string, Topic>()
  readonly subscribers: Subscriber[] = []
  /** How many messages the broker has reported as dropped, by topic. */
  readonly dropped = new Map<string, number>()
  /** By group: the messages whose POP retry may have expired before the original did. */
  readonly lostRetries = new Map<string, ReadonlySet<SentMessage>>()
  /** The settings of `topic NAME` and `group NAME` as they were last confirmed; `undefined` after a deletion. */
  readonly confirmed = new Map<string, object | undefined>()
  /** Listeners no longer block on the messages that were sent before this. */
  unblockedAt = 0
  /** When a member last joined or left, or a topic changed. */
  rebalancedAt = 0
  masterChangedAt = 0
  brokerStart = { at: 0, time: this.time.now }
  #sequence = 0
  #mixedBodies = 0

  /** Orders all that happens in a run. */
  next(): number {
    return ++this.#sequence
  }

  createMessage(spec: MessageSpec): SentMessage {
    const message = new SentMessage(this.next(), spec, this.time)
    this.messages.set(message.id, message)
    return message
  }

  /** Like {@link createMessage}, with bodies of all kinds and sizes in turn. */
  createMixedMessage(spec: MessageSpec): SentMessage {
    return this.createMessage({ ...spec, body: mixedBody(this.#mixedBodies++) })
  }

  messagesOf({ name }: Pick<Topic, 'name'>): SentMessage[] {
    return [...this.messages.values()].filter(({ spec }) => spec.topic === name)
  }

  /** The messages that the audit has not found in their topic. */
  notStored(topic: Topic): SentMessage[] {
    const stored = new Set(topic.messages)
    return this.messagesOf(topic).filter(message => !stored.has(message))
  }

  /** The broker has reported that retries with the log's retention expired unread. */
  retriesExpired(group: string): void {
    const old = new Set([...this.messages.values()].filter(({ sentAt }) => this.time.mostSince(sentAt) >= RETENTION_MS))
    this.lostRetries.set(group, old)
    for (const subscriber of this.subscribers) if (subscriber.group === group) subscriber.lostRetries = old
  }

  brokerStarted(): void {
    this.brokerStart = { at: this.next(), time: this.time.now }
    this.masterChanged()
  }

  /** Unlike the restart of a single broker, a failover keeps the locks. */
  masterChanged(): void {
    this.masterChangedAt = this.next()
    for (const message of this.messages.values()) message.brokerRestarted()
    const own = this.subscribers.flatMap(({ retries, deadLetters }) => [retries, deadLetters])
    for (const topic of [...this.topics.values(), ...own]) topic.markStale()
    // The latest offsets and releases may not have reached the disk, or the new master.
    for (const subscriber of this.subscribers) {
      subscriber.storedOffsets.clear()
      subscriber.expired.clear()
      subscriber.popLostAt = this.masterChangedAt
    }
  }

  topicDeleted(topic: Topic): void {
    this.topics.delete(topic.name)
    this.confirmed.set(`topic ${topic.name}`, undefined)
    for (const message of this.messagesOf(topic)) {
      for (const subscriber of this.subscribers) subscriber.of(message).retryExcused = true
      if (message.fate !== 'required' && message.fate !== 'orphaned') continue
      if (message.position !== undefined) message.fate = 'deleted'
      else message.fate = message.earliestIn > 0 ? 'orphaned' : 'optional'
    }
  }

  /** @param withTopics whether its retry topic and its dead letters went with its offsets */
  groupDeleted(subscriber: Subscriber, withTopics: boolean): void {
    const at = this.next()
    for (const { queues } of this.topics.values()) for (const queue of queues) subscriber.reset(queue, 0, at)
    subscriber.storedOffsets.clear()
    subscriber.resetOffsets.clear()
    for (const [message, progress] of subscriber.progress) {
      if (withTopics || subscriber.mayHavePopped(message)) progress.retryExcused = true
    }
    if (!withTopics) return
    subscriber.retries = new Topic(subscriber.retries.name, subscriber.retries.brokers)
    subscriber.deadLetters = new Topic(subscriber.deadLetters.name, subscriber.deadLetters.brokers)
  }

  /** A message may have arrived in a queue between the last look at it and its removal. */
  queuesRemoved(topic: Topic, remaining: number): void {
    for (const message of this.notStored(topic)) {
      if (message.earliestIn <= 0 && ['required', 'orphaned'].includes(message.fate)) message.fate = 'optional'
    }
    topic.readQueues = remaining
  }
}
