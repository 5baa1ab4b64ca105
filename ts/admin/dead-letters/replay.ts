import { abortable } from '../../abort-listeners.js'
import { InvalidArgumentError, toError } from '../../errors.js'
import { counted } from '../../format.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { deadLetterTopicOf } from '../../message/topics.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { DeadLetterQueue, deadLetterQueuesOf } from './dead-letter-queue.js'
import { queueOf } from '../requests/read-queue.js'
import { type Outcome, ReplayBatches } from './replay-batches.js'
import { lockForReplay } from './replay-lock.js'
import { type ReplayContext, type ReplayOptions, ReplayTarget } from './replay-target.js'
import type { AdminRequests } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'

/** Which dead letters `replay()` sends. */
export interface ReplaySelection {
  /** Includes dead letters that were replayed before. @default false */
  readonly all?: boolean
  /** Replays only the dead letters for which this returns true. @default every dead letter */
  readonly filter?: (letter: MessageExt) => boolean
  /** Replays only these dead letters, without scanning the dead-letter topic. @default every dead letter */
  readonly letters?: readonly MessageExt[]
  /**
   * Called after each replayed dead letter. Together with `signal` or `filter` it can stop the replay at an exact
   * point, so the dead letters then go one at a time.
   */
  readonly onSent?: (letter: MessageExt) => void
  /** Called with the number of dead letters replayed so far. Further ones may already have been sent. */
  readonly onProgress?: (sent: number) => void
}

interface Pass extends ReplaySelection {
  readonly queue: MessageQueue
  /** The offset at which a scan ends. */
  readonly end?: number | undefined
}

/** Replays dead letters and records which. @returns how many were sent */
export async function replayDeadLetters(
  context: ReplayContext,
  group: string,
  options: ReplayOptions & ReplaySelection
): Promise<number> {
  const { requests } = context
  const foreign = options.letters?.find(({ storedTopic }) => storedTopic !== deadLetterTopicOf(group))
  if (foreign !== undefined)
    throw new InvalidArgumentError(`message ${foreign.msgId} is not a dead letter of group ${group}`)
  const queues = await deadLetterQueuesOf(requests, group, options)
  if (queues.length === 0) return 0
  const target = await ReplayTarget.open(context, group, options)
  return new Replay(requests, new ReplayBatches(requests, target, !isSteered(options)), options).run(queues)
}

/** Whether what the caller learns about one dead letter may decide whether the next is sent. */
function isSteered({ onSent, signal, filter }: ReplayOptions & ReplaySelection): boolean {
  return onSent !== undefined && (signal !== undefined || filter !== undefined)
}

/** One call of {@link replayDeadLetters}. */
class Replay {
  readonly #requests: AdminRequests
  readonly #batches: ReplayBatches
  readonly #options: ReplayOptions & ReplaySelection
  /** Copies that have become dead letters themselves, and have yet to be sent. */
  readonly #diverted: MessageExt[] = []
  #sent = 0
  #skipped = 0
  #firstSkipped: { readonly msgId: string; readonly error: Error } | undefined

  constructor(requests: AdminRequests, batches: ReplayBatches, options: ReplayOptions & ReplaySelection) {
    this.#requests = requests
    this.#batches = batches
    this.#options = options
  }

  async run(queues: readonly MessageQueue[]): Promise<number> {
    // A copy that fails again may become a dead letter in a later queue, and must not be sent a second time.
    const ends = this.#options.letters === undefined ? await Promise.all(queues.map(queue => this.#endOf(queue))) : []
    for (const [at, queue] of queues.entries()) await this.#pass({ ...this.#options, queue, end: ends[at] })
    const letters = this.#diverted
    const divertedTo = new Map(letters.map(queueOf).map(queue => [queue.key, queue]))
    for (const queue of divertedTo.values()) await this.#pass({ queue, letters })
    if (this.#firstSkipped === undefined) return this.#sent
    const { msgId, error } = this.#firstSkipped
    throw new InvalidArgumentError(
      `replayed ${this.#sent}, and skipped ${counted(this.#skipped, 'dead letter')} that cannot be sent; the first is ${msgId}: ${error.message}`,
      { cause: error }
    )
  }

  async #endOf(queue: MessageQueue): Promise<number> {
    return (await DeadLetterQueue.load(this.#requests, queue, { ...this.#options, offsetsOnly: true })).end
  }

  async #pass({ queue, end = Infinity, all = false, filter, letters }: Pass): Promise<void> {
    const [requests, options] = [this.#requests, this.#options]
    const given = letters?.filter(letter => queueOf(letter.withTopic(letter.storedTopic)).key === queue.key)
    if (given?.length === 0) return
    await using lock = await lockForReplay(requests, queue, options)
    const hold = (): Promise<void> => abortable('replaying dead letters', lock.hold(), options.signal)
    const stored = await DeadLetterQueue.load(requests, queue, options)
    const isWanted = (letter: MessageExt): boolean => all || stored.isPending(letter.queueOffsetNumber)
    async function* selected(): AsyncGenerator<MessageExt, void, void> {
      for await (const letter of given ?? stored.read({ all, signal: options.signal })) {
        if (letter.queueOffsetNumber >= end) return
        await hold()
        if (isWanted(letter) && (filter === undefined || filter(letter))) yield letter
      }
    }
    let isSelective = filter !== undefined || letters !== undefined
    try {
      for await (const batch of this.#batches.split(selected(), options)) {
        await hold()
        // `letters` may name one twice.
        const wanted = batch.filter(isWanted)
        if (isSelective) await stored.prepare(wanted.map(offsetOf))
        const outcomes = await this.#batches.send(wanted)
        await this.#finish(stored, outcomes, isSelective)
        // A skipped dead letter stays pending, so the later ones are recorded one by one.
        isSelective ||= outcomes.some(({ error }) => error !== undefined)
      }
    } finally {
      await stored.save()
    }
  }

  /** Records and counts a batch. @throws the first error that is not the fault of its dead letter */
  async #finish(stored: DeadLetterQueue, outcomes: readonly Outcome[], isSelective: boolean): Promise<void> {
    const failure = outcomes.find(({ error }) => error !== undefined && !isFaultOfLetter(error))?.error
    try {
      await record(stored, outcomes, isSelective)
    } catch (error) {
      if (failure === undefined) throw error
      this.#requests.report(toError(error), 'recording replayed dead letters')
      throw failure
    }
    for (const { letter, error, diverted } of outcomes) {
      if (error !== undefined) {
        this.#skipped++
        this.#firstSkipped ??= { msgId: letter.msgId, error }
      } else if (diverted !== undefined) {
        this.#diverted.push(diverted)
      } else {
        this.#options.onSent?.(letter)
        this.#sent++
        this.#options.onProgress?.(this.#sent)
      }
    }
    if (failure !== undefined) throw failure
  }
}

/** Records the dead letters that were sent. The offset never passes one that has failed. */
async function record(stored: DeadLetterQueue, outcomes: readonly Outcome[], isSelective: boolean): Promise<void> {
  const sent = outcomes.filter(({ error }) => error === undefined).map(({ letter }) => offsetOf(letter))
  const firstFailed = outcomes.findIndex(({ error }) => error !== undefined)
  const inRow = isSelective ? 0 : firstFailed < 0 ? sent.length : firstFailed
  if (inRow > 0) await stored.markReplayedUpTo(sent[inRow - 1]!)
  const others = sent.slice(inRow)
  await stored.prepare(others)
  await stored.markReplayed(others)
}

function offsetOf(letter: MessageExt): number {
  return letter.queueOffsetNumber
}

/** Whether the dead letter itself is the cause, so that it would stop every replay. */
function isFaultOfLetter(error: unknown): boolean {
  return error instanceof InvalidArgumentError || hasResponseCode(error, ResponseCode.MESSAGE_ILLEGAL)
}
