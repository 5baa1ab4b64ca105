import type { Blocker, BlockingReport, GiveUpOutcome } from '../../client/blocking.js'
import { GIVE_UP_WAIT_MS } from '../../client/blocking.js'
import type { MessageExt } from '../../message/message-ext.js'
import { pause, timers } from '../../timers.js'
import type { SerialQueue } from './serial-queue.js'

/** Tools poll the report, and an outage makes every ordering key fail. */
const MAX_LISTED = 100
const MAX_WITH_STACK = 5
/** An administrator's request is too rare to be worth a notification from every call. */
const CHECK_MS = 20

/** The failed messages at the heads of serial queues, for administrators. */
export class Blockers {
  readonly #heads = new Map<SerialQueue, MessageExt>()
  readonly #givenUp = new WeakSet<MessageExt>()
  readonly #dead = new WeakSet<MessageExt>()

  /** A serial queue pauses before a retry. */
  paused(serialQueue: SerialQueue): void {
    const [head] = serialQueue.peek(1)
    if (head !== undefined && head.redeliveries > 0) this.#heads.set(serialQueue, head)
    else this.#heads.delete(serialQueue)
  }

  /** A serial queue goes on without a pause. That may be with the same message, if it has failed with its batch. */
  advanced(serialQueue: SerialQueue): void {
    const head = this.#heads.size === 0 ? undefined : this.#heads.get(serialQueue)
    if (head !== undefined && serialQueue.peek(1)[0] !== head) this.#heads.delete(serialQueue)
  }

  becameDead(message: MessageExt): void {
    this.#dead.add(message)
  }

  isGivenUp(message: MessageExt): boolean {
    return this.#givenUp.has(message)
  }

  forgetDropped(): void {
    for (const serialQueue of this.#heads.keys()) if (serialQueue.processQueue.dropped) this.#heads.delete(serialQueue)
  }

  report(): BlockingReport {
    this.forgetDropped()
    const listed = [...this.#heads].slice(0, MAX_LISTED)
    const messages = listed.map(([serialQueue, message], at) => blockerOf(serialQueue, message, at < MAX_WITH_STACK))
    return { total: this.#heads.size, messages }
  }

  /**
   * Makes the next attempt of a blocking message its last.
   *
   * @param retryNow has that attempt start as soon as it can
   * @returns undefined if no such message blocks
   */
  async giveUp(
    offsetMsgId: string,
    retryNow: (serialQueue: SerialQueue, message: MessageExt) => void
  ): Promise<GiveUpOutcome | undefined> {
    this.forgetDropped()
    const found = [...this.#heads].find(([, message]) => message.offsetMsgId === offsetMsgId)
    if (found === undefined) return undefined
    const [serialQueue, message] = found
    this.#givenUp.add(message)
    retryNow(serialQueue, message)
    const endMs = timers.now() + GIVE_UP_WAIT_MS
    while (this.#heads.get(serialQueue) === message && timers.now() < endMs) await pause(CHECK_MS)
    if (this.#dead.has(message)) return 'dead'
    if (serialQueue.processQueue.dropped) return undefined
    return this.#heads.get(serialQueue) === message ? 'pending' : 'done'
  }
}

function blockerOf({ id, processQueue }: SerialQueue, message: MessageExt, hasStack: boolean): Blocker {
  const { topic, brokerName, queueId, key } = processQueue.messageQueue
  const { msgId, keys, orderingKey, failure } = message
  const { stack: _stack, ...reason } = failure ?? {}
  return {
    topic,
    brokerName,
    queueId,
    offset: message.queueOffsetNumber,
    msgId,
    keys,
    blocksQueue: id === key,
    orderingKey: id === `${key}@${orderingKey}` ? orderingKey : undefined,
    attempts: message.reconsumeTimes,
    failure: hasStack ? failure : failure && (reason as typeof failure)
  }
}
