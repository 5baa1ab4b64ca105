/** A send fails if the broker has dropped it as a duplicate of the very job that sends it. */
import type { SendResult } from '../../client/send/result.js'
import type { ResultListener } from '../../client/send/types.js'
import { InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'

/** @param jobs see `runningJobsWith` @throws InvalidArgumentError */
export function checkSuccessor<Result extends SendResult | undefined>(
  jobs: readonly MessageExt[],
  result: Result
): Result {
  const error = errorOf(jobs, result)
  if (error !== undefined) throw error
  return result
}

/** As {@link checkSuccessor}, for a send with a callback. */
export function checkingSuccessor(
  jobs: readonly MessageExt[],
  callback: ResultListener<SendResult>
): ResultListener<SendResult> {
  return {
    notify(sendError, result) {
      const error = sendError ?? errorOf(jobs, result)
      callback.notify(error, error === undefined ? result : undefined)
    }
  }
}

/** The result of a duplicate has the id of its first copy. */
function errorOf(jobs: readonly MessageExt[], result: SendResult | undefined): InvalidArgumentError | undefined {
  if (result === undefined) return undefined
  const msgIds = result.msgId.split(',')
  const job = jobs.find(({ msgId }) => msgIds.includes(msgId))
  if (job === undefined) return undefined
  const { brokerName, topic } = result.messageQueue
  const text =
    `broker ${brokerName} has not stored a message to topic ${topic}: its deduplicationId ` +
    `${quoted(job.deduplicationId)} belongs to the message that is being handled, so it would never run; give each ` +
    'step of a chain an id of its own'
  return new InvalidArgumentError(text, { reason: 'exists', mayBeStored: msgIds.length > 1 })
}
