/** What becomes of a failed delivery. Brokers redeliver forever, so the client enforces the limit of retries. */
import { toError } from '../../errors.js'
import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { allowsDelivery } from '../config/attempts.js'
import { MAX_INVISIBLE_TIME_MS } from '../config/options.js'
import { exactDelay } from '../listener/delay-levels.js'
import type { Retry } from '../member/send-back.js'
import { DEAD_LETTER, sendCopyOrReference, sendLetterWithoutRoute } from '../member/send-back.js'
import type { Change } from './requests.js'
import { closesRetryQueue } from './requests.js'
import type { Checkpoint, PopTransport } from './transport.js'
import { isOfProxy } from './transport.js'

/** A delivery, for which a member has a lease, or the gateway a handle. */
export interface FailedDelivery {
  readonly checkpoint: Checkpoint
  /** How many retries the message has used. */
  readonly retries: number
  /** Leaves the message to the broker, which redelivers it after the new invisible time. */
  postpone(change: Change): Promise<unknown>
  /** Stores a retry or a dead letter, and then acknowledges the delivery. */
  replace(retry: Retry): Promise<void>
}

export interface Verdict {
  /** Whether the message becomes a dead letter although it has attempts left. */
  readonly isFinal: boolean
  readonly failure: MessageFailure | undefined
  /** It is called only for a retry, because it may run the application's `backoff`. Null makes a dead letter. */
  delayMs(): number | null
}

/** Has a failed message retried later, or makes it a dead letter. */
export async function settleFailed(
  transport: PopTransport,
  delivery: FailedDelivery,
  verdict: Verdict
): Promise<'retrying' | 'dead'> {
  const { checkpoint, retries } = delivery
  const { failure } = verdict
  const isLast = verdict.isFinal || !allowsDelivery(retries, await transport.retryLimit(checkpoint), 'next')
  const wantedMs = isLast ? null : verdict.delayMs()
  if (wantedMs === null) {
    await delivery.replace({ delayLevel: DEAD_LETTER, failure })
    return 'dead'
  }
  const delayMs = Math.min(Math.ceil(wantedMs), MAX_INVISIBLE_TIME_MS)
  // In an ordered read, an invisible message would block its queue for the whole delay.
  const wouldBlock = !isOfProxy(checkpoint) && closesRetryQueue(checkpoint)
  if (wouldBlock) await delivery.replace({ ...exactDelay(delayMs), failure })
  else await delivery.postpone({ invisibleTimeMs: delayMs, failed: true, failure })
  return 'retrying'
}

/** Stores a retry or a dead letter of a message that is at hand. Only a copy takes the reason to Apache's broker. */
export async function storeCopy(
  transport: PopTransport,
  checkpoint: Checkpoint,
  message: MessageExt,
  retry: Retry
): Promise<void> {
  const { context } = transport
  if (!isOfProxy(checkpoint)) return sendCopyOrReference(context, message, retry)
  // No retry topic is popped through a proxy, so this is a dead letter.
  const forward = (): Promise<void> => transport.deadLetter(checkpoint, message.queueOffsetNumber)
  if (retry.failure === undefined) return forward()
  try {
    await sendLetterWithoutRoute(context, message, retry.failure)
  } catch (error) {
    context.report(
      toError(error),
      `copying ${message.toString()} to the dead letters; it goes there without its reason`
    )
    await forward()
  }
}
