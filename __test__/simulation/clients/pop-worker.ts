import { type GroupLimitSettings, type MessageExt, SimpleConsumer } from '../../../ts/index.js'
import type { SentMessage } from '../model/message.js'
import { TOPICS } from '../model/model.js'
import type { Instant } from '../model/time.js'
import type { Topic } from '../model/topic.js'
import { checkArrival } from '../oracle/arrival.js'
import { audit } from '../oracle/audit.js'
import { checkNotPurged } from '../oracle/retention.js'
import { Violation } from '../oracle/violation.js'
import type { World } from '../world.js'
import { clientOptions } from './options.js'

export const WORKERS = 'workers'

/** A delivery that the worker has not settled. */
export interface Job {
  readonly received: MessageExt
  readonly message: SentMessage
  /** The incarnation of its topic. */
  readonly topic: Topic | undefined
}

/** A consumer that pops only when a step says so, with the model of what the broker has promised it. */
export class PopWorker {
  readonly jobs: Job[] = []
  /** An ack was sent for these, whether or not it arrived, or a reset has skipped them. */
  readonly acked = new Set<SentMessage>()
  /** As they were last confirmed. */
  limits: GroupLimitSettings = {}
  /** How long each message must stay away. Only first deliveries count: a crash during a revival may duplicate it. */
  readonly #hidden = new Map<SentMessage, { since: Instant; ms: number; received: MessageExt }>()
  #consumer: SimpleConsumer | undefined
  /** The responses to the requests of the current receive. */
  #responses: Buffer[] = []

  constructor(private readonly world: World) {}

  get hasStarted(): boolean {
    return this.#consumer !== undefined
  }

  async receive(maxMessages: number, invisibleTimeMs: number): Promise<Job[]> {
    const { model, cluster, trace, wait } = this.world
    const consumer = (this.#consumer ??= await this.#start())
    const since = model.time.reached
    const responses: Buffer[] = (this.#responses = [])
    const batch = await wait.during(
      'a receive',
      consumer.receive({ maxMessages, invisibleTimeMs, waitMs: 0 }).catch((error: Error) => {
        trace.log(`the worker cannot receive: ${error.message}`)
        return []
      })
    )
    const jobs = batch.map(received => ({
      received,
      message: checkArrival(model, received).message,
      topic: model.topics.get(received.topic)
    }))
    let fresh = 0
    for (const { received, message, topic } of jobs) {
      trace.count('popped', `${message.id} after ${received.reconsumeTimes} attempts`)
      await this.#checkNotHidden(message)
      // The client keeps a surplus for a moment of real time, in which the server's clock may jump past its invisible time.
      const isFresh = responses.some(body => body.includes(received.msgId))
      if (isFresh) fresh++
      if (isFresh && !received.properties.has('ORIGIN_GROUP')) checkNotPurged(topic, checkArrival(model, received))
      // On a failing disk the broker delivers although the checkpoint may be lost.
      const isCertain = isFresh && !received.properties.has('ORIGIN_GROUP') && cluster.diskFaults.length === 0
      if (isCertain) this.#hidden.set(message, { since, ms: invisibleTimeMs, received })
    }
    this.jobs.push(...jobs)
    if (fresh > 0) this.#checkLimit()
    this.#checkRate(fresh, since)
    return jobs
  }

  ack(job: Job): Promise<void> {
    this.acked.add(job.message)
    this.jobs.splice(this.jobs.indexOf(job), 1)
    return this.#hideFor(job, Infinity, () => this.#consumer!.ack(job.received))
  }

  async changeInvisibleTime(job: Job, ms: number): Promise<void> {
    // A handle names only an offset, so in a recreated topic a change duplicates the message that is there now.
    if (job.topic !== this.world.model.topics.get(job.received.topic)) return
    await this.#hideFor(job, ms, () => this.#consumer!.changeInvisibleTime(job.received, ms))
  }

  /** A confirmed reset has moved the worker to the end of a topic, at these offsets. Its jobs there must not return. */
  skipped(topic: Topic, offsets: readonly number[]): void {
    for (const { id, entries } of topic.queues) {
      for (const { message, offset } of entries) if (offset < offsets[id]!) this.acked.add(message)
    }
    for (const job of this.jobs.filter(each => each.topic === topic)) {
      const promise = this.#hidden.get(job.message)
      if (promise !== undefined && this.#isHidden(job.message))
        this.#hidden.set(job.message, { ...promise, ms: Infinity })
      this.world.trace.count('dropped by a reset', String(job.message.id))
      this.jobs.splice(this.jobs.indexOf(job), 1)
    }
  }

  /** The new promise holds only if the request succeeded while the old one still did. */
  async #hideFor({ message, received }: Job, ms: number, request: () => Promise<unknown>): Promise<void> {
    const { model, trace, wait } = this.world
    const since = model.time.reached
    const succeeded = await wait.during(
      'settling a message',
      request().then(
        inTime => inTime !== false,
        (error: Error) => void trace.log(`the worker cannot settle ${message.id}: ${error.message}`)
      )
    )
    trace.count(ms === Infinity ? 'acked' : 'changed', `${message.id} to ${ms} ms`)
    const isCertain = succeeded && this.#isHidden(message) && !received.properties.has('ORIGIN_GROUP')
    if (isCertain) this.#hidden.set(message, { since, ms, received })
    else this.#hidden.delete(message)
  }

  #isHidden(message: SentMessage): boolean {
    const promise = this.#hidden.get(message)
    return promise !== undefined && this.world.model.time.mostSince(promise.since) < promise.ms
  }

  /** Only after a pop: a limit that was lowered takes nothing back. A full disk ends invisible times early. */
  #checkLimit(): void {
    const { model, cluster, trace, hadFullDisk } = this.world
    const { maxInFlight } = this.limits
    if (typeof maxInFlight !== 'number' || cluster.diskFaults.length > 0 || hadFullDisk) return
    const isHeld = ({ message, received, topic }: Job): boolean =>
      topic === model.topics.get(received.topic) &&
      this.#isHidden(message) &&
      this.#hidden.get(message)!.received === received
    const held = this.jobs.filter(isHeld)
    trace.count('popped under a limit', `${held.length} of ${maxInFlight}`)
    if (held.length <= maxInFlight) return
    throw new Violation(
      'limit',
      `the worker holds ${held.map(({ message }) => message.id)}, and may hold ${maxInFlight}`
    )
  }

  /** The steps use whole rates, and those below 1. A window holds one second of them, or one message. */
  #checkRate(popped: number, since: Instant): void {
    const { rateLimit } = this.limits
    if (typeof rateLimit !== 'number') return
    const perWindow = Math.max(1, rateLimit)
    const windows = 1 + Math.floor((this.world.model.time.mostSince(since) * rateLimit) / (perWindow * 1_000))
    if (popped > perWindow * windows) throw new Violation('limit', `one receive got ${popped} at ${rateLimit} a second`)
  }

  async #checkNotHidden(message: SentMessage): Promise<void> {
    const isHidden = this.#isHidden(message)
    this.#hidden.delete(message)
    if (!isHidden || this.world.cluster.diskFaults.length > 0) return
    // A send or a delayed delivery that was repeated stores the message twice.
    await audit(this.world)
    const topic = this.world.model.topics.get(message.spec.topic)
    if (topic?.unread !== 0 || topic.messages.filter(stored => stored === message).length !== 1) return
    throw new Violation('invisible', `${message} was redelivered`)
  }

  #start(): Promise<SimpleConsumer> {
    const { cluster, trace } = this.world
    const responsesOf = new WeakMap<object, Buffer[]>()
    return this.world.start(() => {
      const consumer = new SimpleConsumer({
        ...clientOptions(cluster, trace, 'worker'),
        consumerGroup: WORKERS,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        maxReconsumeTimes: 1000,
        rpcHook: {
          doBeforeRequest: (_address, request) => void responsesOf.set(request, this.#responses),
          doAfterResponse: (_address, request, { body }) => void responsesOf.get(request)?.push(body)
        }
      })
      for (const topic of TOPICS) consumer.subscribe(topic)
      return consumer
    })
  }
}
