import { abortable } from '../../client/abortable.js'
import { InvalidArgumentError, toError } from '../../errors.js'
import { counted } from '../../format.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { deadLetterTopicOf } from '../../message/topics.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { ClientAdmin } from '../groups/clients.js'
import { DeadLetterQueue, deadLetterQueuesOf } from './dead-letter-queue.js'
import { queueOf } from '../requests/read-queue.js'
import { GroupRedelivery, republish } from '../messages/redelivery.js'
import { lockForReplay } from './replay-lock.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'

/** Where a dead letter is replayed to. */
export interface ReplayOptions extends AdminCallOptions {
  /**
   * Redelivers only to the group that failed, through its retry topic. A running orderly group gets the message after the first
   * delay level, with its attempts still counted.
   * @default false
   */
  readonly onlyGroup?: boolean
}

/** Which dead letters `replay()` sends. */
export interface ReplaySelection {
  /** Includes dead letters that were replayed before. @default false */
  readonly all?: boolean
  /** Replays only the dead letters for which this returns true. @default every dead letter */
  readonly filter?: (letter: MessageExt) => boolean
  /** Replays only these dead letters, without scanning the dead-letter topic. @default every dead letter */
  readonly letters?: readonly MessageExt[]
  /** Called after each replayed dead letter. */
  readonly onSent?: (letter: MessageExt) => void
}

interface Pass extends ReplaySelection {
  readonly queue: MessageQueue
}

/** Replays dead letters and records which. @returns how many were sent */
export async function replayDeadLetters(
  requests: AdminRequests,
  clients: ClientAdmin,
  group: string,
  options: ReplayOptions & ReplaySelection
): Promise<number> {
  const foreign = options.letters?.find(({ storedTopic }) => storedTopic !== deadLetterTopicOf(group))
  if (foreign !== undefined)
    throw new InvalidArgumentError(`message ${foreign.msgId} is not a dead letter of group ${group}`)
  const queues = await deadLetterQueuesOf(requests, group, options)
  const redelivery =
    options.onlyGroup === true && queues.length > 0
      ? await GroupRedelivery.open(requests, clients, group, options)
      : undefined
  const passes: Pass[] = queues.map(queue => ({ ...options, queue }))
  let sent = 0
  let skipped = 0
  let firstSkipped: { readonly msgId: string; readonly error: Error } | undefined
  for (const { queue, all = false, filter, letters } of passes) {
    const given = letters?.filter(letter => queueOf(letter.withTopic(letter.storedTopic)).key === queue.key)
    if (given?.length === 0) continue
    let isSelective = filter !== undefined || letters !== undefined
    await using lock = await lockForReplay(requests, await requests.masterAddress(queue, options), queue)
    const stored = await DeadLetterQueue.load(requests, queue, options)
    try {
      for await (const letter of given ?? stored.read({ all, signal: options.signal })) {
        const offset = letter.queueOffsetNumber
        await abortable('replaying dead letters', lock.hold(), options.signal)
        if (!(all || stored.isPending(offset)) || (filter !== undefined && !filter(letter))) continue
        if (isSelective) await stored.prepare(offset)
        let diverted: MessageExt | undefined
        try {
          // No signal from here on: a copy in flight arrives anyway, and unless that is recorded the next call sends it again.
          diverted = (await redelivery?.send(letter.withTopic(letter.storedTopic), {}))?.diverted
          if (redelivery === undefined) await republish(requests, letter, {})
        } catch (error) {
          if (!isFaultOfLetter(error)) throw error
          skipped++
          firstSkipped ??= { msgId: letter.msgId, error: toError(error) }
          // The dead letter stays pending, so the later ones are recorded one by one.
          isSelective = true
          continue
        }
        await (isSelective ? stored.markReplayed(offset) : stored.markReplayedUpTo(offset))
        if (diverted === undefined) {
          options.onSent?.(letter)
          sent++
        } else {
          passes.push({ queue: queueOf(diverted), letters: [diverted] })
        }
      }
    } finally {
      await stored.save()
    }
  }
  if (firstSkipped === undefined) return sent
  const { msgId, error } = firstSkipped
  throw new InvalidArgumentError(
    `replayed ${sent}, and skipped ${counted(skipped, 'dead letter')} that cannot be sent; the first is ${msgId}: ${error.message}`,
    { cause: error }
  )
}

/** Whether the dead letter itself is the cause, so that it would stop every replay. */
function isFaultOfLetter(error: unknown): boolean {
  return error instanceof InvalidArgumentError || hasResponseCode(error, ResponseCode.MESSAGE_ILLEGAL)
}
