import type { KeyHold, TurnHolder } from '../../client/send/route/turns.js'
import { type RocketMQError, SendError } from '../../errors.js'
import { SOON } from '../../timers.js'
import type { ProducerContext } from '../send/context.js'
import type { ListProgress } from './list-progress.js'
import type { Rows } from './rows.js'

/** One key of a list. */
class Key implements TurnHolder {
  readonly hold: KeyHold
  /** Several only if the messages of an ordering key go to different lite topics. */
  readonly destinations: DestinationKeys[] = []
  isWaiting: boolean
  isAwaited = false
  outageAhead: RocketMQError | undefined = undefined
  readonly #onTurn: () => void

  constructor({ sender }: ProducerContext, topic: string, name: string, onTurn: () => void) {
    this.#onTurn = onTurn
    this.hold = sender.heldKeys.take(topic, name, this)
    this.isWaiting = this.hold.isWaiting
  }

  go(outage: RocketMQError | undefined): void {
    this.outageAhead = outage
    this.isWaiting = false
    this.#onTurn()
  }

  onAwaited(): void {
    this.isAwaited = true
    for (const destination of this.destinations) destination.onAwaited()
  }
}

/**
 * The keys that a `sendBatch()` holds from its call on, so that no later call with one of them overtakes it. Each key
 * has its own turn, so a broker that is away holds up only the keys that live on it.
 */
export class ListKeys implements Disposable {
  readonly #context: ProducerContext
  readonly #progress: ListProgress
  readonly #keys = new Map<string | undefined, Key>()
  #waitingKeys = 0
  /** What back-pressure counts for the list while any key waits. */
  readonly #bytes: number = 0

  /** @throws BusyError if it would wait for an earlier call, and back-pressure lets no further call do that */
  constructor(context: ProducerContext, rows: Rows, progress: ListProgress) {
    this.#context = context
    this.#progress = progress
    const { heldKeys, backPressure } = context.sender
    const { keys, topic } = rows
    if (heldKeys.has(topic, keys)) {
      backPressure.checkMayWait(true)
      this.#bytes = rows.indexes.reduce((sum, row) => sum + rows.bytesAt(row), 0)
      backPressure.countBehind(1, this.#bytes)
    }
    for (const name of keys) {
      const key = new Key(context, topic, name, this.#onTurn)
      this.#keys.set(name, key)
      if (key.isWaiting) this.#waitingKeys++
    }
  }

  /** The keys of these rows. */
  of(rows: Rows, indexes: readonly number[]): DestinationKeys {
    const destination = new DestinationKeys(this.#progress, indexes.length)
    if (this.#keys.size === 0) return destination
    for (const row of indexes) {
      destination.add(this.#keys.get(rows.orderingKeys[row]))
      destination.add(this.#keys.get(rows.liteTopics[row]))
    }
    return destination
  }

  /** Releases the keys that it still holds. */
  [Symbol.dispose](): void {
    for (const key of this.#keys.values()) key.hold.release()
    if (this.#waitingKeys > 0) this.#context.sender.backPressure.countBehind(-1, this.#bytes)
  }

  readonly #onTurn = (): void => {
    if (--this.#waitingKeys === 0) this.#context.sender.backPressure.countBehind(-1, this.#bytes)
    this.#progress.wake()
  }
}

/** The keys of the messages that go to one destination. */
export class DestinationKeys {
  /** Set once later sends with its keys may have left, so that it must send nothing again. */
  isReleased = false
  readonly #progress: ListProgress
  readonly #keys: Key[] = []
  #isAwaited = false
  /** The messages that have not been given to the sender, or may have to be given to it again in another form. */
  #unsettled: number

  constructor(progress: ListProgress, count: number) {
    this.#progress = progress
    this.#unsettled = count
  }

  /** Whether an earlier call holds one of them. */
  get isWaiting(): boolean {
    return this.#keys.some(key => key.isWaiting)
  }

  add(key: Key | undefined): void {
    if (key === undefined || key.destinations.at(-1) === this) return
    key.destinations.push(this)
    this.#keys.push(key)
    this.#isAwaited ||= key.isAwaited
  }

  /**
   * Otherwise each list in a line would wait out its own five timeouts for a broker that is gone.
   *
   * @throws SendError if an earlier list with one of its keys has given up on their broker
   */
  checkNoOutageAhead(topic: string): void {
    const outage = this.#keys.find(key => key.outageAhead !== undefined)?.outageAhead
    if (outage === undefined) return
    this.release(outage)
    const text = `messages for topic ${topic} were not sent, because an earlier list with their key has failed`
    throw Object.assign(new SendError(`${text}: ${outage.message}`, topic, [], outage), { mayBeStored: false })
  }

  onAwaited(): void {
    // Later, because that call is still taking its place.
    if (!this.#isAwaited) void SOON.then(() => this.#releaseIfSettled())
    this.#isAwaited = true
  }

  /**
   * A request with so many messages has begun.
   *
   * @param keepsForm whether the broker is known to take a request like it
   */
  follow(sent: Promise<unknown>, count: number, keepsForm: boolean): void {
    if (this.#keys.length === 0) return
    const unsettled = keepsForm ? 0 : count
    this.#unsettled += unsettled - count
    const onStored = (): void => {
      this.#unsettled -= unsettled
      this.#releaseIfSettled()
    }
    void sent.then(onStored, () => (this.#unsettled = Infinity))
    this.#releaseIfSettled()
  }

  /** @param outage the error with which the list has given up on their broker, if it has */
  release(outage?: RocketMQError): void {
    this.isReleased = true
    for (const key of this.#keys) if (key.destinations.every(each => each.isReleased)) key.hold.release(outage)
  }

  /**
   * Its requests now keep their order in their send queues, so a later call need not wait for their responses. It
   * could not send a request again that a quota has refused, so a quota only slows it.
   */
  #releaseIfSettled(): void {
    if (!this.#isAwaited || this.#unsettled > 0 || this.isReleased) return
    this.#progress.onlySlowDown()
    this.release()
  }
}
