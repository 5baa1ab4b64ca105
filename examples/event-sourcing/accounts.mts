/** Bank accounts whose state is their events. Each account has the queue with its number. */
import { type MessageStore, OffsetConflictError, type TopicMessage, defineTopic } from 'rocketmq-native'
import { z } from 'zod'

const Amount = z.object({ cents: z.int().positive() })
export const Events = defineTopic('AccountEvents', { deposited: Amount, withdrawn: Amount })

/** `version` is the offset of the account's next event. */
const Account = z.object({ cents: z.int(), version: z.int() })
type Account = z.infer<typeof Account>
const Snapshots = defineTopic('AccountSnapshots', Account)

/** How an event changes the balance. */
export function changeOf({ tags, value }: TopicMessage<typeof Events>): number {
  return tags === 'deposited' ? value.cents : -value.cents
}

export class Accounts {
  readonly #store: MessageStore

  constructor(store: MessageStore) {
    this.#store = store
  }

  /** The last snapshot, and the events after it. */
  async load(number: number): Promise<Account> {
    const last = this.#store.maxOffset(Snapshots, number).toNumber() - 1
    const [snapshot] = last < 0 ? [] : this.#store.get({ topic: Snapshots, queueId: number, offset: last }).messages
    const account = snapshot?.value ?? { cents: 0, version: 0 }
    for await (const event of this.#store.queue(Events, number, { from: account.version })) {
      account.cents += changeOf(event)
      account.version = event.queueOffset.toNumber() + 1
    }
    return account
  }

  async deposit(number: number, cents: number): Promise<void> {
    await this.#store.put({ topic: Events, queueId: number, tags: 'deposited', body: { cents } })
  }

  /** Returns false if the balance is too low. */
  async withdraw(number: number, cents: number): Promise<boolean> {
    const account = await this.load(number)
    if (account.cents < cents) return false
    try {
      await this.#store.put(
        { topic: Events, queueId: number, tags: 'withdrawn', body: { cents } },
        { expectedOffset: account.version }
      )
      return true
    } catch (error) {
      // Another call has changed the account since it was loaded.
      if (error instanceof OffsetConflictError) return this.withdraw(number, cents)
      throw error
    }
  }

  /** Replaces the events of an account, and its older snapshots, with one snapshot. Returns the number of events. */
  async compact(number: number): Promise<number> {
    const account = await this.load(number)
    const { queueOffset } = await this.#store.put({ topic: Snapshots, queueId: number, body: account })
    await this.#store.truncate(Snapshots, number, queueOffset)
    const { droppedMessages } = await this.#store.truncate(Events, number, account.version)
    return droppedMessages
  }
}
