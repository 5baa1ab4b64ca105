import { failedMessage } from '../../diagnostics.js'
import { ClientStateError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageList } from '../../message/message-list.js'
import { timers } from '../../timers.js'
import { retriesUsed } from '../config/attempts.js'
import type { GroupMember } from './group-member.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import { othersSucceed } from './witnesses.js'

/**
 * The crashes at one offset after which its queue is consumed one message at a time, and its message alone in the
 * member.
 */
const ONE_AT_A_TIME = 1
const ALONE = 2
/** How long a queue is slowed down after a crash. */
const CAUTION_MS = 30_000
/** How often a message that stays unfinished is looked at. */
const RECHECK_MS = 1_000

/**
 * Finds a message that kills its process, and makes it a dead letter. Before a queue's first call, the member commits
 * how many crashes there will have been at this offset if it dies. Progress or a release voids that count, and each
 * crash makes the next owner narrow the search. A message is blamed only with proof: other messages have just
 * succeeded, and then the process has died while nothing else ran.
 */
export class CrashGuard {
  readonly #member: GroupMember
  /** The messages that are held back, oldest first. A queue's list is removed once they may all pass. */
  readonly #held = new WeakMap<ProcessQueue, MessageExt[]>()
  readonly #seen = new WeakSet<ProcessQueue>()
  /** The end of the last run that has to be alone. */
  #turn: Promise<unknown> = Promise.resolve()
  /** How many such runs have not ended. */
  #loneRuns = 0

  constructor(member: GroupMember) {
    this.#member = member
  }

  take(messages: MessageList, queue: ProcessQueue): void {
    const { arrivals, offsets, report } = this.#member
    const held = this.#held.get(queue)
    if (held !== undefined) return messages.slice().forEach(message => held.push(message))
    // Only a broker with generations keeps the counts.
    if (this.#seen.has(queue) || messages.length === 0 || !offsets.generations.has(queue.messageQueue.key)) {
      return arrivals.take(messages, queue)
    }
    this.#seen.add(queue)
    const waiting = messages.slice()
    this.#held.set(queue, waiting)
    void this.#search(queue, waiting)
      .catch((error: unknown) => report(toError(error), `looking for a crash's cause in ${queue.userQueue.toString()}`))
      .finally(() => {
        this.#held.delete(queue)
        if (this.#isWanted(queue)) arrivals.take(waiting, queue)
      })
  }

  /** Passes on those of the waiting messages that are under suspicion. */
  async #search(queue: ProcessQueue, waiting: MessageExt[]): Promise<void> {
    const crashes = this.#member.offsets.crashesAt?.(queue.messageQueue, queue.minOffset) ?? 0
    const suspect = waiting[0]
    if (crashes >= ALONE) await this.#judge(waiting.shift()!, queue, crashes, waiting)
    const endMs = crashes === 0 ? 0 : timers.now() + CAUTION_MS
    while (waiting.length > 0 && timers.now() < endMs && this.#isWanted(queue)) {
      const message = waiting.shift()!
      // A later message may just happen to run when the process dies for another reason. That is its first crash.
      await this.#start(message, queue, message === suspect ? ALONE : ONE_AT_A_TIME)
      await this.#untilFinished(message, queue, () => timers.now() < endMs)
      // A long call holds up the others no longer, and keeps its count.
      if (!isFinished(message, queue)) return
    }
    await this.#expect(queue, waiting.length > 0 ? ONE_AT_A_TIME : 0)
  }

  /** This message was running in the last crash, but others may have been too. */
  async #judge(message: MessageExt, queue: ProcessQueue, count: number, waiting: MessageExt[]): Promise<void> {
    const { config, deserializing, report } = this.#member
    const limit = Math.max(ALONE + 1, config.maxReconsumeTimes + 1 - retriesUsed(message))
    if (count >= limit) {
      const error = crashError(count)
      report(error, 'moving a message to the dead letters', failedMessage([message]))
      queue.stats.failed++
      void deserializing.deadLetter(message, queue, error)
      return this.#untilFinished(message, queue, whileBusy(queue))
    }
    report(suspicion(count), 'holding back other messages', failedMessage([message]))
    const decides = count + 1 >= limit
    if (decides && !(await othersSucceed(this.#member, message, queue, waiting, () => this.#loneRuns > 0))) {
      return this.#runUncounted(message, queue, count)
    }
    this.#loneRuns++
    const run = this.#turn.then(() => this.#runAlone(message, queue, count + 1))
    this.#turn = Promise.allSettled([run])
    await run.finally(() => this.#loneRuns--)
  }

  /** Without proof the message may be sound, so it runs all the same. */
  async #runUncounted(message: MessageExt, queue: ProcessQueue, count: number): Promise<void> {
    if (!this.#isWanted(queue)) return
    this.#member.report(lackOfProof(count), "looking for a crash's cause", failedMessage([message]))
    await this.#start(message, queue, count)
    await this.#untilFinished(message, queue, whileBusy(queue))
  }

  async #runAlone(message: MessageExt, queue: ProcessQueue, count: number): Promise<void> {
    if (!this.#isWanted(queue)) return
    const release = await this.#member.arrivals.reserveFor!(queue)
    try {
      await this.#start(message, queue, count)
      await this.#untilFinished(message, queue, whileBusy(queue))
      // Otherwise a crash in the calls that start now would count against it.
      await this.#expect(queue, 0)
    } finally {
      release()
    }
  }

  async #start(message: MessageExt, queue: ProcessQueue, count: number): Promise<void> {
    await this.#expect(queue, count)
    if (!this.#isWanted(queue)) return
    this.#member.arrivals.endWait?.(queue)
    this.#member.arrivals.take([message], queue)
  }

  /** Tells the broker the count that is true if this process dies before the queue's oldest message is finished. */
  async #expect(queue: ProcessQueue, count: number): Promise<void> {
    // It is a commit, which needs the lock. A missing count only costs a further crash.
    if (!this.#isWanted(queue) || queue.lock?.holds === false) return
    const { offsets } = this.#member
    if (queue.messageCount > 0) offsets.update(queue.messageQueue, queue.minOffset, true)
    await offsets.expectCrashes?.(queue.messageQueue, count)
  }

  async #untilFinished(message: MessageExt, queue: ProcessQueue, mayWait: () => boolean): Promise<void> {
    while (!isFinished(message, queue) && this.#isWanted(queue) && mayWait()) await queue.nextRemoval(RECHECK_MS)
  }

  #isWanted(queue: ProcessQueue): boolean {
    return !queue.dropped && this.#member.isRunning
  }
}

function isFinished({ queueOffsetNumber }: MessageExt, queue: ProcessQueue): boolean {
  return queue.messageCount === 0 || queue.minOffset > queueOffsetNumber
}

/** An orderly listener without `autoCommit` may leave a message unfinished until it has seen later ones. */
function whileBusy(queue: ProcessQueue): () => boolean {
  const endMs = timers.now() + CAUTION_MS
  return () => queue.isBusy || timers.now() < endMs
}

function suspicion(count: number): Error {
  return new ClientStateError(
    `${count} processes in a row ended without finishing this message, so it runs alone; the others follow after it`
  )
}

function lackOfProof(count: number): Error {
  return new ClientStateError(
    `at least ${count} processes in a row ended without finishing this message, but no other message of its topic ` +
      'has succeeded here, so another crash does not make it a dead letter; if it is the cause, fix the handler or ' +
      "move the group's offset past it"
  )
}

function crashError(count: number): Error {
  const text =
    `${count} processes in a row ended without finishing this message, the last while it ran alone ` +
    'after others had succeeded; find the crash in their logs, and then replay it from the dead letters'
  return Object.assign(new Error(text), { name: 'DeliveryLimitError' })
}
