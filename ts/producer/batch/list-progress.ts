import { type Backlog, Bulk } from '../../client/send/flow/bulk.js'
import type { KeyHold, TurnHolder } from '../../client/send/route/turns.js'
import type { RocketMQError } from '../../errors.js'
import { SOON } from '../../timers.js'
import type { ProducerContext } from '../send/context.js'
import type { Rows } from './rows.js'

/**
 * What the destinations of one `sendBatch()` need to know of each other. Each has a bulk of its own, so a request that
 * is refused and sent again in another form stops no other destination. Only a failure for good stops them all.
 */
export class ListProgress implements TurnHolder {
  /** The first failure for good. No request begins after it. */
  failure: { readonly cause: unknown } | undefined = undefined
  /** Whether any request that has failed may be stored. */
  mayHaveStoredFailed = false
  /** Set once later sends with its keys may have left, so that it must send nothing again. */
  hasReleasedKeys = false
  readonly #context: ProducerContext
  /** The bulks of the destinations that are being sent. */
  readonly #bulks = new Set<Bulk>()
  /** A quota may refuse a whole list, as it does any send. Once a request is stored, it only slows the list down. */
  #waitsForQuota: boolean
  #isRefusedByQuota = false
  #openRequests = 0
  readonly #waiting: (() => void)[] = []
  #hold: KeyHold | undefined = undefined
  #hasTurn = true
  #isAwaited = false
  /** The messages that have not been given to the sender, or may have to be given to it again in another form. */
  #unsettled = 0

  constructor(context: ProducerContext, waitsForQuota: boolean) {
    this.#context = context
    this.#waitsForQuota = waitsForQuota
  }

  /** From now on, later calls with a key of these messages wait. */
  holdKeys(rows: Rows): void {
    const { keys } = rows
    if (keys.length === 0) return
    this.#hold = this.#context.sender.heldKeys.take(rows.topic, keys, this)
    this.#hasTurn = !this.#hold.isWaiting
    this.#unsettled = rows.count
  }

  /** Undefined unless it has to wait for an earlier call with one of its keys. */
  turn(): Promise<void> | undefined {
    return this.#hasTurn ? undefined : this.changed()
  }

  /** Otherwise each list in a line would wait out its own five timeouts for a broker that is gone. */
  go(outage: RocketMQError | undefined): void {
    if (outage !== undefined) this.failure = { cause: outage }
    this.#hasTurn = true
    this.#wake()
  }

  onAwaited(): void {
    // Later, because that call is still taking its place.
    if (!this.#isAwaited) void SOON.then(() => this.#releaseIfSettled())
    this.#isAwaited = true
  }

  /** @param outage the error with which it has given up on its broker, if it has */
  releaseKeys(outage?: RocketMQError): void {
    this.hasReleasedKeys = true
    this.#hold?.release(outage)
  }

  /** Lends `send` the bulk of one destination. Its error becomes the list's {@link failure}, unless that has one. */
  async run(backlog: Backlog, send: (bulk: Bulk) => Promise<void>): Promise<void> {
    const bulk = new Bulk({ waitsForQuota: this.#waitsForQuota, backlog })
    bulk.onRoom = this.#wake
    this.#bulks.add(bulk)
    try {
      await send(bulk)
    } catch (cause) {
      this.failure ??= { cause }
      // Otherwise each later request would wait out its own five timeouts for a broker that hangs.
      for (const other of this.#bulks) other.failWith(bulk)
      this.#wake()
    }
    this.#bulks.delete(bulk)
    this.mayHaveStoredFailed ||= bulk.mayHaveStoredFailed
  }

  /** Whether the next request of this bulk has to wait until something has {@link changed}. */
  holds(bulk: Bulk): boolean {
    if (!bulk.hasRoom || (this.#isRefusedByQuota && !this.#waitsForQuota)) return true
    // A request must not fail because the list's own earlier ones have filled the producer.
    const { config, sender } = this.#context
    return config.onBackPressure === 'fail' && this.#openRequests > 0 && sender.backPressure.isHalfFull
  }

  changed(): Promise<void> {
    return new Promise(resolve => this.#waiting.push(resolve))
  }

  /**
   * A request with so many messages has begun.
   *
   * @param keepsForm whether the broker is known to take a request like it
   */
  follow(sent: Promise<unknown>, count: number, keepsForm: boolean): void {
    const unsettled = keepsForm ? 0 : count
    this.#openRequests++
    this.#unsettled += unsettled - count
    const onStored = (): void => {
      this.#unsettled -= unsettled
      this.#onlySlowDown()
    }
    const onFailed = (): void => void (this.#unsettled = Infinity)
    void sent.then(onStored, onFailed)
    void sent.then(this.#onEnded, this.#onEnded)
    this.#releaseIfSettled()
  }

  /**
   * A rate has refused one of the first requests. Resolves with whether it has taken another, which may still be in
   * flight. No request begins until that is known.
   */
  async isTakenByQuota(): Promise<boolean> {
    this.#isRefusedByQuota = true
    while (!this.#waitsForQuota && this.#openRequests > 0) await this.changed()
    return this.#waitsForQuota
  }

  /**
   * Its requests now keep their order in their send queues, so a later call need not wait for their responses. It
   * could not send a request again that a quota has refused, so a quota only slows it.
   */
  #releaseIfSettled(): void {
    if (!this.#isAwaited || this.#unsettled > 0) return
    this.#onlySlowDown()
    this.releaseKeys()
  }

  #onlySlowDown(): void {
    if (!this.#waitsForQuota) for (const bulk of this.#bulks) bulk.waitsForQuota = true
    this.#waitsForQuota = true
  }

  readonly #onEnded = (): void => {
    this.#openRequests--
    this.#releaseIfSettled()
    this.#wake()
  }

  readonly #wake = (): void => {
    for (const resolve of this.#waiting.splice(0)) resolve()
  }
}
