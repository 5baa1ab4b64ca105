import { asRocketMQError, hasCause } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { RequestCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import type { GroupMember } from '../member/group-member.js'
import { invokeLite, isTransient } from './requests.js'
import type { LiteTopicStart } from './start.js'
import { offsetOptionOf } from './start.js'

/** As in Apache's SDKs. Brokers forget a member after 3 minutes. */
const SYNC_INTERVAL_MS = 30_000

/** A change of the lite topics to which the member subscribes. */
export interface Change {
  readonly action: 'PARTIAL_ADD' | 'PARTIAL_REMOVE' | 'COMPLETE_ADD' | 'COMPLETE_REMOVE'
  readonly names: readonly string[]
  readonly from?: LiteTopicStart | undefined
}

/** Keeps one broker's copy of a member's subscriptions up to date. */
export class SubscriptionSync {
  /** Whether the broker may lack subscriptions. The next {@link sendAll} that succeeds resets it. */
  isOutdated = true
  readonly #member: GroupMember
  readonly #parent: MessageQueue
  readonly #names: ReadonlySet<string>
  readonly #onFailure: (thrown: unknown) => void
  /** Changes that the broker has not confirmed, in order. */
  readonly #unsent: { readonly change: Change; refused(error: Error): void }[] = []
  #sending: Promise<unknown> = Promise.resolve()
  #syncedMs = timers.now()

  /**
   * @param parent any queue of the parent on that broker
   * @param onFailure called with the failures that no caller gets
   */
  constructor(
    member: GroupMember,
    parent: MessageQueue,
    names: ReadonlySet<string>,
    onFailure: (thrown: unknown) => void
  ) {
    this.#member = member
    this.#parent = parent
    this.#names = names
    this.#onFailure = onFailure
  }

  /**
   * Sends a change, and rejects if the broker refuses it. If the broker is unavailable, it resolves and sends the
   * change later.
   */
  change(change: Change): Promise<void> {
    return new Promise((resolve, refused) => {
      this.#unsent.push({ change, refused })
      this.#flush().catch(this.#onFailure).then(resolve, refused)
    })
  }

  /** Sends the unconfirmed changes, and then the complete set of subscriptions. */
  async sendAll(): Promise<void> {
    this.#syncedMs = timers.now()
    await this.#flush(() => ({ action: 'COMPLETE_ADD', names: [...this.#names] }))
    this.isOutdated = false
  }

  /** Sends all subscriptions in the background. */
  refresh(): void {
    this.sendAll().catch(this.#onFailure)
  }

  /**
   * Refreshes periodically, because Apache's broker forgets subscriptions when it restarts or their lite topic expires.
   */
  tick(): void {
    if (timers.now() - this.#syncedMs >= SYNC_INTERVAL_MS) this.refresh()
  }

  /**
   * Subscribes to nothing, which a disabled group may not. A request for the settings of a group that has just been
   * deleted would create an ordinary group.
   */
  async isGroupEnabled(): Promise<boolean> {
    try {
      await this.#send({ action: 'PARTIAL_ADD', names: [] })
      return true
    } catch (error) {
      if (isTransient(error)) throw error
      return !hasCause(error, 'groupDisabled')
    }
  }

  /** Unsubscribes from all lite topics. */
  async leave(): Promise<void> {
    this.#unsent.length = 0
    await this.#flush(() => ({ action: 'COMPLETE_REMOVE', names: [] }))
  }

  /** One request at a time, so that a complete set never undoes a later change. */
  #flush(last?: () => Change): Promise<void> {
    const sent = this.#sending.then(() => this.#sendInOrder(last))
    // The caller handles a failure, through the promise that is returned.
    this.#sending = sent.catch(() => undefined)
    return sent
  }

  async #sendInOrder(last: (() => Change) | undefined): Promise<void> {
    for (let next; (next = this.#unsent[0]) !== undefined; this.#unsent.shift()) {
      try {
        await this.#send(next.change)
      } catch (thrown) {
        const error = asRocketMQError(thrown)
        if (isTransient(error)) throw error
        next.refused(error)
      }
    }
    if (last !== undefined) await this.#send(last())
  }

  async #send({ action, names, from }: Change): Promise<void> {
    const { instance, config } = this.#member
    const { topic, brokerName } = this.#parent
    const common = { action, clientId: instance.clientId, group: config.consumerGroup, topic, version: Date.now() }
    const place = { address: instance.requireMaster(brokerName), brokerName, mq: this.#parent }
    const starting = async (liteTopic: string): Promise<object> => ({
      ...common,
      liteTopicSet: [liteTopic],
      offsetOption: await offsetOptionOf(from!, instance.reads, { ...place, liteTopic })
    })
    const subscriptionSet =
      from === undefined ? [{ ...common, liteTopicSet: names }] : await Promise.all(names.map(starting))
    const body = Buffer.from(JSON.stringify({ subscriptionSet }))
    await invokeLite(this.#member, this.#parent, { code: RequestCode.LITE_SUBSCRIPTION_CTL, body })
  }
}
