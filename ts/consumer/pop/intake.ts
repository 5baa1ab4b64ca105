import type { SubscriptionData } from '../../client/heartbeat.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { failedMessage } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageExt } from '../../message/message-ext.js'
import { isReadable } from '../../message/sys-flag.js'
import { hasAttempt } from '../config/attempts.js'
import type { GroupMember } from '../member/group-member.js'
import type { ReadingOptions } from '../member/deserializing.js'
import { decompressionError, isTyped, readValue } from '../member/deserializing.js'
import { DEAD_LETTER } from '../member/send-back.js'
import type { Leases } from './leases.js'
import type { PoppedMessages } from './popped-messages.js'
import type { PopRetries } from './retries.js'

/**
 * A member whose pops take every tag, and which applies its filter itself. A broker filters the retries of a pop too,
 * so one whose handler has been removed would vanish. This member's listener gets it.
 */
export interface OwnFilter {
  /** The member drops this message, although its broker cannot tell whether another member wants it. */
  onBlindSkip(message: MessageExt): void
}

/** Settles the popped messages that the application must not get: filtered, unreadable, or out of attempts. */
export class Intake {
  readonly #member: GroupMember
  readonly #leases: Leases
  readonly #retries: PopRetries
  readonly #options: ReadingOptions
  readonly #ownFilter: OwnFilter | undefined

  constructor(
    member: GroupMember,
    leases: Leases,
    retries: PopRetries,
    options: ReadingOptions,
    ownFilter?: OwnFilter
  ) {
    this.#ownFilter = ownFilter
    this.#member = member
    this.#leases = leases
    this.#retries = retries
    this.#options = options
  }

  /** Returns the messages for the application. @param retryLimit how many retries a message gets */
  async admit(
    messages: readonly MessageExt[],
    queue: PoppedMessages,
    { tagsSet }: SubscriptionData,
    retryLimit: number
  ): Promise<readonly MessageExt[]> {
    // Brokers compare only the hashes of tags.
    const matching = tagsSet.length === 0 ? messages : messages.filter(message => this.#passes(message, tagsSet))
    const picked = this.#member.pick(matching, queue.userQueue)
    if (picked.length < messages.length) this.#leases.finish(messages.filter(message => !picked.includes(message)))
    const faults = await faultsOf(picked, retryLimit, this.#options, this.#member.report)
    if (faults.size === 0) return picked
    for (const [message, fault] of faults) {
      if (fault === 'skip') this.#leases.finish([message])
      else this.#deadLetter(message, fault)
    }
    queue.stats.failed += faults.size
    return picked.filter(message => !faults.has(message))
  }

  #passes(message: MessageExt, tags: readonly string[]): boolean {
    if (tags.includes(message.tags ?? '')) return true
    if (this.#ownFilter === undefined) return false
    if (message.reconsumeTimes > 0) return true
    const { routes, features } = this.#member.instance
    const address = routes.masterAddress(message.brokerName)
    if (address === undefined || features.latest(address)?.checksHandles !== true) this.#ownFilter.onBlindSkip(message)
    return false
  }

  #deadLetter(message: MessageExt, error: Error): void {
    this.#retries.sendBack(message, { error, delayLevel: DEAD_LETTER }).catch((thrown: unknown) => {
      this.#member.report(toError(thrown), `sending ${message.toString()} to the dead letters`)
      // Without renewal the broker redelivers it after its invisible time, for another try.
      if (this.#leases.holds(message)) this.#leases.handOut(message, 0)
    })
  }
}

/** Why the application must not get some popped messages. */
export type Faults = ReadonlyMap<MessageExt, Error | 'skip'>

/** Reports and returns the faults of popped messages, and sets the `value` of the others. */
export async function faultsOf(
  messages: readonly MessageExt[],
  retryLimit: number,
  options: ReadingOptions,
  report: ErrorReporter
): Promise<Faults> {
  const faults = new Map<MessageExt, Error | 'skip'>()
  for (const message of messages) {
    if (isTyped(options) && mustYield()) await ownTurn()
    const fault = faultOf(message, retryLimit, options, report)
    if (fault !== undefined) faults.set(message, fault)
  }
  return faults
}

function faultOf(
  message: MessageExt,
  retryLimit: number,
  options: ReadingOptions,
  report: ErrorReporter
): Error | 'skip' | undefined {
  if (hasAttempt(message, retryLimit, 'current') && isReadable(message)) {
    const error = readValue(message, options, report)
    return error !== undefined && options.whenUnreadable === 'skip' ? 'skip' : error
  }
  const error = isReadable(message) ? deliveryLimitError(message) : decompressionError()
  report(error, 'moving a message to the dead letters', failedMessage([message]))
  return error
}

/** The failure of a message that used up its attempts without an outcome, for example because it crashed each consumer. */
function deliveryLimitError({ reconsumeTimes }: MessageExt): Error {
  const text = `the message was delivered ${reconsumeTimes} times, and the last delivery was not acknowledged within its invisible time`
  return Object.assign(new Error(text), { name: 'DeliveryLimitError' })
}
