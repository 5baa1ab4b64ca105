import type Long from 'long'
import { grouped } from '../../format.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { readQueue } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'
import type { GroupMembers, GroupSubscription } from './group-members.js'

/** The broker sends each selected message with its body, so the ranges of one counter may have this many messages. */
const MAX_EXAMINED = 20_000
const INCLUDES_FILTERED = "The figures include the messages that the group's filter passes over"

/** Counts the messages of a topic that a group's filter selects. Where it cannot, it counts all, and notes why. */
export class FilteredCounter {
  readonly #requests: AdminRequests
  readonly #members: GroupMembers | undefined
  readonly #options: AdminCallOptions
  #left = MAX_EXAMINED
  #caveat: string | undefined

  constructor(requests: AdminRequests, members: GroupMembers | undefined, options: AdminCallOptions) {
    this.#requests = requests
    this.#members = members
    this.#options = options
  }

  /** Why a count may be too high. */
  get caveat(): string | undefined {
    return this.#caveat
  }

  /** From `from` up to, but not including, `to`. */
  async count(queue: MessageQueue, from: Long, to: Long): Promise<number> {
    const all = to.sub(from).toNumber()
    if (all <= 0) return 0
    const unfiltered = (cause: string): number => {
      this.#caveat ??= `${INCLUDES_FILTERED}${cause}.`
      return all
    }
    const subscription = this.#members?.subscriptions.find(({ topic }) => topic === queue.topic)
    if (subscription === undefined) return unfiltered(', if it has one: only a connected member tells its filter')
    if (['', '*'].includes(subscription.subString)) return all
    if (all > this.#left) return unfiltered(`: it is applied to at most ${grouped(MAX_EXAMINED)} messages`)
    this.#left -= all
    try {
      return await this.#selected(queue, from, to, subscription)
    } catch (error) {
      // The right to reset a group does not include the right to read messages.
      if (hasResponseCode(error, ResponseCode.NO_PERMISSION)) return unfiltered(`: ${toError(error).message}`)
      throw error
    }
  }

  async #selected(queue: MessageQueue, from: Long, to: Long, subscription: GroupSubscription): Promise<number> {
    const { subString, tagsSet } = subscription
    const filter = { subString, expressionType: subscription.expressionType === 'SQL92' ? 'SQL92' : 'TAG' } as const
    let count = 0
    for await (const { tags = '' } of readQueue(this.#requests, queue, from, to, this.#options, { filter })) {
      // Brokers compare only the hashes of tags.
      if (tagsSet.length === 0 || tagsSet.includes(tags)) count++
    }
    return count
  }
}
