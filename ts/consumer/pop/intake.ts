import type { SubscriptionData } from '../../client/heartbeat.js'
import { failedMessage } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { isReadable } from '../../message/sys-flag.js'
import { deadLetterTopicOf } from '../../message/topics.js'
import { hasAttempt } from '../member/attempts.js'
import type { GroupMember } from '../member/group-member.js'
import type { ReadingOptions } from '../member/typed-arrivals.js'
import { decompressionError, readValue } from '../member/typed-arrivals.js'
import { DEAD_LETTER } from '../member/send-back.js'
import type { Leases } from './leases.js'
import type { PoppedMessages } from './popped-messages.js'
import type { PopRetries } from './retries.js'
import { deliveryLimitError } from './retries.js'

/** Settles the popped messages that the application must not get: filtered, unreadable, or out of attempts. */
export class Intake {
  readonly #member: GroupMember
  readonly #leases: Leases
  readonly #retries: PopRetries
  readonly #options: ReadingOptions
  readonly #deadLetters = new Set<Promise<void>>()

  constructor(member: GroupMember, leases: Leases, retries: PopRetries, options: ReadingOptions) {
    this.#member = member
    this.#leases = leases
    this.#retries = retries
    this.#options = options
  }

  /** Returns the messages for the application. @param retryLimit how many retries a message gets */
  admit(
    messages: readonly MessageExt[],
    queue: PoppedMessages,
    { tagsSet }: SubscriptionData,
    retryLimit: number
  ): MessageExt[] {
    // Brokers compare only the hashes of tags.
    const matching = tagsSet.length === 0 ? messages : messages.filter(({ tags }) => tagsSet.includes(tags ?? ''))
    const picked = this.#member.pick(matching, queue.userQueue) ?? matching
    if (picked.length < messages.length) this.#leases.finish(messages.filter(message => !picked.includes(message)))
    return picked.filter(message => this.#isDeliverable(message, queue, retryLimit))
  }

  /** Waits for the dead letters in flight. */
  async flush(): Promise<void> {
    await Promise.all(this.#deadLetters)
  }

  #isDeliverable(message: MessageExt, queue: PoppedMessages, retryLimit: number): boolean {
    const { report } = this.#member
    let error: Error | undefined
    if (!hasAttempt(message, retryLimit, 'current') || !isReadable(message)) {
      error = isReadable(message) ? deliveryLimitError(message) : decompressionError()
      report(error, 'moving a message to the dead letters', failedMessage([message]))
      this.#deadLetter(message, error)
    } else {
      error = readValue(message, this.#options, report)
      if (error === undefined) return true
      if (this.#options.whenUnreadable === 'skip') this.#leases.finish([message])
      else this.#deadLetter(message, error)
    }
    queue.stats.failed++
    return false
  }

  #deadLetter(message: MessageExt, error: Error): void {
    // A group that reads its own dead letters would copy this one forever.
    if (this.#leases.checkpointOf(message)?.topic === deadLetterTopicOf(this.#member.config.consumerGroup)) {
      return this.#leases.finish([message])
    }
    const sent: Promise<void> = this.#retries
      .sendBack(message, { error, delayLevel: DEAD_LETTER })
      .catch((thrown: unknown) => {
        this.#member.report(toError(thrown), `sending ${message.toString()} to the dead letters`)
        // Without renewal the broker redelivers it after its invisible time, for another try.
        if (this.#leases.holds(message)) this.#leases.handOut(message, 0)
      })
      .then(() => void this.#deadLetters.delete(sent))
    this.#deadLetters.add(sent)
  }
}
