/**
 * Fails a send that the broker has dropped as a duplicate of the very message whose handler sends it. That would end a
 * chain of jobs unnoticed.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { InvalidArgumentError, quoted } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import type { SendResult } from './send/model/result.js'
import type { ResultListener } from './send/model/plan.js'

/** The messages of a call. They are searched for ids only once a send needs that. */
class RunningJobs {
  readonly #messages: readonly MessageExt[]
  #byId: Map<string | undefined, MessageExt[]> | undefined

  constructor(messages: readonly MessageExt[]) {
    this.#messages = messages
  }

  withId(id: string): readonly MessageExt[] {
    this.#byId ??= Map.groupBy(this.#messages, message => message.deduplicationId)
    return this.#byId.get(id) ?? []
  }
}

const running = new AsyncLocalStorage<RunningJobs>()

/** A context costs more than looking for the deduplication id of one message, but less than doing so for a batch. */
export function withRunningJobs<Context, Result>(
  listener: (messages: readonly MessageExt[], context: Context) => Result
): (messages: readonly MessageExt[], context: Context) => Result {
  return (messages, context) =>
    messages.length > 1 || messages[0]?.deduplicationId !== undefined
      ? running.run(new RunningJobs(messages), listener, messages, context)
      : listener(messages, context)
}

/** The messages that the caller is handling with one of these deduplication ids. */
export function runningJobsWith(ids: readonly string[]): MessageExt[] {
  const jobs = running.getStore()
  return jobs === undefined ? [] : ids.flatMap(id => jobs.withId(id))
}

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
