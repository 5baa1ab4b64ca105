import { BusyError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { CallSetup } from '../listener/kinds.js'
import type { GroupMember } from '../member/group-member.js'
import type { Demand, Sink } from '../pop/receiver.js'
import { Receiver } from '../pop/receiver.js'
import { MAX_POP_MESSAGES } from '../pop/requests.js'
import type { HeldMessages } from '../queues/arrivals.js'
import { LiteService } from './service.js'
import type { Subscribed } from './sources.js'
import { LiteSources } from './sources.js'

/** These bound the memory of lite topics that are slow or wait in the member. Bodies count as inflated. */
const MAX_HELD_MESSAGES = 10_000
const MAX_HELD_MIB = 64
/**
 * A pop gets at most this part of the free memory, so that a few lite topics with large messages leave some to the
 * others.
 */
const MAX_SHARE = 1 / 8
/** How many bytes a pop should have at most, once it is inflated. */
const TARGET_BYTES = 4 * 1024 * 1024

/** What a member's listener can take: a turn for each idle worker, as far as its memory allows. */
export class LiteSink implements Sink {
  readonly renews = true
  readonly receiver: Receiver<LiteSources>
  readonly service: LiteService
  readonly #config: LiteSources['config']
  /** The size to expect of a message. It starts high and halves with each response, so pops grow from one message. */
  #expectedBytes = TARGET_BYTES
  /** Whether it has reported being full, and has stayed so. */
  #hasReportedFull = false

  constructor(member: GroupMember, setup: CallSetup, config: LiteSources['config'], subscribed: Subscribed) {
    const createSources = (receiver: Receiver): LiteSources => new LiteSources(receiver, this, config, subscribed)
    this.#config = config
    this.receiver = new Receiver(member, this, config.retry, createSources)
    this.service = new LiteService(member, setup, this.receiver.leases, this.receiver.wake)
  }

  /**
   * How many messages to ask for. Brokers limit only the stored bytes of a pop, and those may inflate a thousandfold.
   * It is at least one, so that a message arrives however large it is.
   */
  get popSize(): number {
    const roomBytes = Math.min(this.#freeBytes * MAX_SHARE, this.admittedBytes, TARGET_BYTES)
    return Math.min(Math.max(Math.floor(roomBytes / this.#expectedBytes), 1), MAX_POP_MESSAGES)
  }

  /**
   * How far a response may be inflated. The responses of all sources may arrive before the first of them is counted.
   */
  get admittedBytes(): number {
    return Math.max(0, Math.ceil(this.#freeBytes / Math.max(1, this.receiver.sources.all.length)))
  }

  /** Learns from the inflated messages of a response. */
  noteSizes(messages: readonly MessageExt[]): void {
    this.#expectedBytes = messages.reduce((most, { storeSize }) => Math.max(most, storeSize), this.#expectedBytes / 2)
  }

  demand(): Demand {
    const count = this.#isFull ? 0 : this.service.capacity
    return { count, invisibleTimeMs: this.#config.invisibleTimeMs, waitMs: Infinity }
  }

  /** A turn goes back in a request of its own kind, so the service hands it back. */
  withdraw(isStale: (queue: HeldMessages) => boolean): MessageExt[] {
    this.service.dropHeldBack()
    for (const brokerName of this.service.dropWaiting(isStale)) {
      this.receiver.sources.find(this.#config.topic, brokerName)?.passedOver()
    }
    return []
  }

  /** Reports once that messages which wait in the member keep it from fetching. */
  reportFull(): void {
    this.#hasReportedFull &&= this.#isFull
    const { capacity, concurrency, leases } = this.service
    const isTooMany = leases.heldCount >= MAX_HELD_MESSAGES
    // Large messages also fill the memory while the listener works through them, which is no fault.
    const isTooLarge = this.#freeBytes <= 0 && capacity === concurrency
    if (this.#hasReportedFull || !(isTooMany || isTooLarge)) return
    this.#hasReportedFull = true
    const amount = isTooMany ? MAX_HELD_MESSAGES : `${MAX_HELD_MIB} MiB of`
    const text = `${amount} messages wait for a retry or are suspended, so no other lite topic is fetched; add members`
    this.receiver.member.report(new BusyError(text), 'consuming lite topics')
  }

  get #freeBytes(): number {
    return MAX_HELD_MIB * 1024 * 1024 - this.service.heldBytes
  }

  get #isFull(): boolean {
    return this.service.leases.heldCount >= MAX_HELD_MESSAGES || this.#freeBytes <= 0
  }
}
