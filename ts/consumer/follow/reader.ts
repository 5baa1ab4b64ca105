import type { AbortListener } from '../../abort-listeners.js'
import { listenToAbort, stopListening } from '../../abort-listeners.js'
import { Backoff } from '../../client/backoff.js'
import type { ClientConfig } from '../../client/client-config.js'
import type { ClientStatus } from '../../client/client-status.js'
import { BrokerError, RouteError, asRocketMQError } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import { Heap } from '../../heap.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { TopicRouteData } from '../../route/topic-route-data.js'
import { MASTER_ID, subscribeQueues } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'
import type { Follower } from './followers.js'
import { Followers } from './followers.js'
import type { Beginning, Stream } from './followed-queue.js'
import { FollowedQueue } from './followed-queue.js'

/** A message from `follow()`. */
export type FollowedMessage = MessageExt & {
  /** Pass it as `from` to continue after this message. It consists of letters, digits, `-` and `_`. */
  readonly cursor: string
}

/** The checked arguments of `follow()`. */
export interface Following extends Omit<Stream, 'instance' | 'report'> {
  readonly config: ClientConfig
  readonly wireTopic: string
  /** Only for a reader from the end. */
  readonly beginning: Beginning | undefined
  readonly signal: AbortSignal | undefined
}

/** The pause after a failure, and between the polls of a lite topic on Apache's broker. */
const MIN_PAUSE_MS = 10
const MAX_PAUSE_MS = 500

interface Turn {
  readonly queue: FollowedQueue
  readonly pause: Backoff
  hasFailed: boolean
  isRouted: boolean
  /** The reader's count of responses when its last request began, and when that ended. */
  requestedAt: number
  respondedAt: number
  timer: NodeJS.Timeout | undefined
}

/**
 * One loop over `follow()`. It merges its queues by store time, and fetches only while the application waits for a
 * message.
 */
export class FollowReader implements Follower, AbortListener {
  readonly #following: Following
  readonly #followers: Followers
  readonly status: ClientStatus
  readonly #stream: Stream
  readonly #turns = new Map<string, Turn>()
  /** A turn is in one of these two, unless it has a request in flight or pauses. */
  readonly #buffered = new Heap<Turn>((a, b) => a.queue.head!.storeTimestamp < b.queue.head!.storeTimestamp)
  readonly #idle = new Set<Turn>()
  /** Those whose request the next message waits for, and those that have never had a response. */
  readonly #awaited = new Set<Turn>()
  readonly #unheard = new Set<Turn>()
  /** For the queues of the first route. */
  #beginning: Beginning | undefined
  /** When a reader from the end began, by the monotonic clock, until its first message. */
  #beganMs: number | undefined
  #responses = 0
  /** Whether a name server has told the topic's route, or that it has none. */
  #hasRoute = false
  #wake: (() => void) | undefined
  #error: Error | undefined
  #closing: Promise<void> | undefined

  constructor(following: Following) {
    const { config, wireTopic, signal, beginning } = following
    this.#following = following
    this.#beginning = beginning
    this.#beganMs = beginning?.atMs
    this.#followers = Followers.of(config)
    this.status = this.#followers.statusOf(config)
    this.#stream = { ...following, instance: this.#followers.instance, report: this.status.report }
    this.#followers.join(wireTopic, this).catch((error: unknown) => {
      this.#error = asRocketMQError(error)
      this.#wake?.()
    })
    if (signal !== undefined) listenToAbort(signal, this)
  }

  /**
   * Waits until every queue has responded or failed once, so that a refusal is known before any message is. Call it
   * before `next()`.
   *
   * @returns the cursor before the first message; undefined if the reader was closed
   */
  async opened(): Promise<string | undefined> {
    while (this.#closing === undefined) {
      if (this.#error !== undefined) throw this.#error
      this.#fetchIdle()
      const isHeard = [...this.#unheard].every(turn => turn.hasFailed || !turn.isRouted)
      if (this.#hasRoute && isHeard) return this.#stream.cursor.now()()
      await new Promise<void>(resolve => (this.#wake = resolve))
    }
    return undefined
  }

  /** The next message; undefined once the reader is closed. */
  async next(): Promise<FollowedMessage | undefined> {
    if (mustYield()) await ownTurn()
    while (this.#closing === undefined) {
      if (this.#error !== undefined) throw this.#error
      this.#fetchIdle()
      if (this.#awaited.size === 0 && this.#buffered.first !== undefined) return this.#take(this.#buffered.shift()!)
      await new Promise<void>(resolve => (this.#wake = resolve))
      // Readers that share a request wake together.
      await ownTurn()
    }
    return undefined
  }

  close(): Promise<void> {
    const { signal, wireTopic } = this.#following
    if (signal !== undefined) stopListening(signal, this)
    for (const { timer } of this.#turns.values()) timers.clearTimeout(timer)
    this.#wake?.()
    return (this.#closing ??= this.#followers.leave(wireTopic, this))
  }

  handleAbort(): void {
    void this.close()
  }

  /** A lite topic is read on every broker of its parent, because a change of the queues moves it. */
  routeChanged(route: TopicRouteData | undefined): void {
    const queues = route === undefined ? [] : subscribeQueues(this.#following.wireTopic, route)
    // All messages of a topic that does not exist yet come after the end.
    if (this.#beginning !== undefined && route === undefined) this.#stream.cursor.sinceMs = 0
    for (const turn of this.#turns.values()) turn.isRouted = false
    for (const mq of queues) {
      if (this.#stream.liteTopic === undefined || mq.queueId === 0)
        (this.#turns.get(mq.key) ?? this.#add(mq)).isRouted = true
    }
    this.#beginning = undefined
    this.#hasRoute = true
    this.#wake?.()
  }

  #take(turn: Turn): FollowedMessage {
    const [message, { cursor }] = [turn.queue.take(), this.#stream]
    this.#resume(turn)
    // Brokers search by their own clock, which only a message tells. This errs on the early side.
    if (this.#beganMs !== undefined && cursor.sinceMs !== 0)
      cursor.sinceMs = Math.max(1, Math.floor(message.storeTimestamp - (timers.now() - this.#beganMs)))
    this.#beganMs = undefined
    const descriptor = { get: cursor.now(), enumerable: true, configurable: true }
    return Object.defineProperty(message, 'cursor', descriptor) as FollowedMessage
  }

  #add(mq: MessageQueue): Turn {
    const turn = {
      queue: new FollowedQueue(this.#stream, mq, this.#beginning),
      pause: new Backoff(MIN_PAUSE_MS, MAX_PAUSE_MS),
      hasFailed: false,
      isRouted: true,
      requestedAt: 0,
      respondedAt: 0,
      timer: undefined
    }
    this.#turns.set(mq.key, turn)
    this.#idle.add(turn)
    this.#unheard.add(turn)
    return turn
  }

  #fetchIdle(): void {
    const oldestAt = this.#stream.liteTopic === undefined ? 0 : (this.#buffered.first?.respondedAt ?? 0)
    for (const turn of this.#idle) {
      // A queue that was at its end after the oldest buffered message arrived has no earlier one.
      if (turn.isRouted && this.#idle.delete(turn))
        void this.#fetch(turn, turn.queue.isAtEnd && turn.requestedAt >= oldestAt)
    }
  }

  async #fetch(turn: Turn, holds: boolean): Promise<void> {
    const { queue, pause } = turn
    const { topic, liteTopic, instance } = this.#stream
    const { routes, reads } = instance
    const brokerName = routes.brokerNameOf(queue.mq)
    const broker = routes.get(queue.mq.topic)?.brokerDatas.find(data => data.brokerName === brokerName)
    const address = broker?.brokerAddrs.get(MASTER_ID)
    // Only a lite topic has one order across its queues, and a cursor needs all positions. A broker that is down must
    // not hold up the others.
    if (!holds && !turn.hasFailed && (liteTopic !== undefined || queue.position === undefined)) this.#awaited.add(turn)
    turn.requestedAt = this.#responses
    let pauses = true
    try {
      if (address === undefined) {
        throw new RouteError(`broker ${brokerName} of topic ${topic} has no master; waiting for one`, { outage: true })
      }
      const startMs = timers.now()
      await queue.fetch({ address, brokerName, mq: queue.mq, liteTopic }, holds)
      turn.respondedAt = ++this.#responses
      turn.hasFailed = false
      if (this.#unheard.delete(turn) && this.#unheard.size === 0) this.#stream.cursor.markComplete()
      this.#followers.responded(address)
      const isPolled = liteTopic !== undefined && reads.isPullOnly(address)
      pauses = holds && queue.head === undefined && queue.isAtEnd && (isPolled || timers.now() - startMs < MIN_PAUSE_MS)
    } catch (error) {
      turn.hasFailed = true
      queue.interrupted()
      // The failure of a closed reader is that of its connection being closed.
      if (this.#closing === undefined) this.#failed(error, address)
    }
    this.#awaited.delete(turn)
    if (this.#closing !== undefined) return
    if (pauses) {
      turn.timer = timers.setTimeout(() => this.#resume(turn), pause.ms)
      pause.grow()
      this.#wake?.()
    } else {
      if (queue.head !== undefined || holds) pause.reset()
      this.#resume(turn)
    }
  }

  #resume(turn: Turn): void {
    if (turn.queue.head === undefined) this.#idle.add(turn)
    else this.#buffered.push(turn)
    this.#wake?.()
  }

  #failed(thrown: unknown, address: string | undefined): void {
    const error = asRocketMQError(thrown)
    const isMissing = error instanceof BrokerError && error.responseCode === ResponseCode.TOPIC_NOT_EXIST
    // Apache's broker responds with it while it shuts down.
    const isFault = error instanceof BrokerError && error.responseCode === ResponseCode.SYSTEM_ERROR
    if (!error.retryable && !error.outage && !isMissing && !isFault) {
      this.#error = error
      return
    }
    this.#followers.failed(this.#following.wireTopic, address)
    if (!isMissing) this.status.report(error, `following topic ${this.#stream.topic}`)
  }
}
