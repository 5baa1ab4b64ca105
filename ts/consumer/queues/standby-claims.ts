import type { ClientInstance } from '../../client/client-instance.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { hasCause, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'

/**
 * Keeps a copy of a member's claims on the slaves of their masters, so that the next master knows them before any
 * member learns of it. A copy ends with its connection, so a dead member leaves none behind.
 *
 * Nothing waits for these requests, and none is repeated: a broker handles a connection's requests in order, or the
 * connection closes.
 */
export class StandbyClaims {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #report: ErrorReporter
  /** By queue key. */
  readonly #held = new Map<string, MessageQueue>()
  /** By address and queue key, the copies that were sent on the present connection. */
  readonly #copies = new Map<string, Map<string, MessageQueue>>()
  /** The keys of the queues whose copies are due again. */
  readonly #renewed = new Set<string>()
  #isDue = false
  #isClosed = false

  constructor(instance: ClientInstance, group: string, report: ErrorReporter) {
    this.#instance = instance
    this.#group = group
    this.#report = report
  }

  hold(mq: MessageQueue): void {
    this.#held.set(mq.key, mq)
    // Another member's copy may have replaced this one's, or the slave did not know the queue yet.
    this.#renewed.add(mq.key)
    this.update()
  }

  release({ key }: MessageQueue): void {
    if (this.#held.delete(key)) this.update()
  }

  /** The connection to a broker has closed, and its copies have ended. */
  disconnected(address: string): void {
    this.#copies.delete(address)
  }

  /** At the end of this turn, sends the slaves what they lack. */
  update(): void {
    if (this.#isDue) return
    this.#isDue = true
    timers.setImmediate(() => {
      this.#isDue = false
      this.#releaseCopies()
      this.#sendCopies()
    })
  }

  /** Releases all copies. The connections may stay open for the other groups of this client. */
  close(): void {
    this.#isClosed = true
    this.#held.clear()
    this.#releaseCopies()
  }

  /** The slaves that keep claims, and have responded on their present connection. */
  #slavesOf(mq: MessageQueue): string[] {
    const { routes, features } = this.#instance
    const name = routes.brokerNameOf(mq)
    const broker = routes.get(mq.topic)?.brokerDatas.find(({ brokerName }) => brokerName === name)
    const slaves = [...(broker?.brokerAddrs ?? [])].filter(([id]) => id !== MASTER_ID)
    return slaves.map(([, address]) => address).filter(address => features.of(address)?.keepsClaims === true)
  }

  #sendCopies(): void {
    if (this.#isClosed) return
    const { brokerApi, clientId } = this.#instance
    const wanted = [...this.#held.values()].flatMap(mq => this.#slavesOf(mq).map(address => ({ address, mq })))
    const missing = wanted.filter(
      ({ address, mq: { key } }) => this.#renewed.has(key) || this.#copies.get(address)?.has(key) !== true
    )
    this.#renewed.clear()
    for (const [address, entries] of Map.groupBy(missing, entry => entry.address)) {
      const mqSet = entries.map(({ mq }) => mq)
      const copies = this.#copies.get(address) ?? new Map<string, MessageQueue>()
      for (const mq of mqSet) copies.set(mq.key, mq)
      this.#copies.set(address, copies)
      const claims = { consumerGroup: this.#group, clientId, mqSet, claim: true } as const
      this.#watch(brokerApi.lockBatchMQ(address, claims, this.#instance.waitOptions()), 'claiming', address)
    }
  }

  /** Also at a slave that has become the master, where a copy is a claim. */
  #releaseCopies(): void {
    const { brokerApi, clientId } = this.#instance
    for (const [address, copies] of this.#copies) {
      const mqSet = [...copies.values()].filter(({ key }) => !this.#held.has(key))
      if (mqSet.length === 0) continue
      for (const { key } of mqSet) copies.delete(key)
      const queues = { consumerGroup: this.#group, clientId, mqSet }
      this.#watch(brokerApi.unlockBatchMQ(address, queues, this.#instance.waitOptions()), 'releasing', address)
    }
  }

  #watch(request: Promise<unknown>, action: 'claiming' | 'releasing', address: string): void {
    request.catch((error: unknown) => {
      // A slave releases the claims, and then refuses to release locks.
      if (this.#isClosed || hasCause(error, 'notMaster')) return
      this.#report(toError(error), `${action} queues at slave ${address} for group ${this.#group}`)
    })
  }
}
