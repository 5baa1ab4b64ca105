import { coalesced, timers } from '../../timers.js'
import type { GroupMember } from '../member/group-member.js'
import type { ReceiveRequest } from './receives.js'

/** So many rounds in a row have to be quick, and to end with the next `receive()`. */
const MIN_ROUNDS = 32
/** In a slower loop, the round trip that this saves does not matter. */
const MAX_ROUND_MS = 20

/**
 * Notices loops that receive one message, await its `ack()`, and receive again at once. Their acknowledgements then
 * count as demand, so that one request ends a round and begins the next.
 */
export class ReadAhead {
  readonly #member: GroupMember
  readonly #onUnwanted: () => void
  #last: ReceiveRequest | undefined
  #lastMs = 0
  #rounds = 0
  /** Whether the brokers were found to allow it, during the current rounds. */
  #isSafe = false
  /** The calls of `ack()` in progress. */
  #acking = 0
  /** Those that have ended in this iteration of the event loop, and that no `receive()` has followed yet. */
  #acked = 0

  /** @param onUnwanted called if the application has not asked for what may have been popped for it */
  constructor(member: GroupMember, onUnwanted: () => void) {
    this.#member = member
    this.#onUnwanted = onUnwanted
  }

  /** How many calls of `receive()` are about to come. */
  get count(): number {
    return this.#isActive && timers.now() - this.#lastMs <= MAX_ROUND_MS ? this.#acking + this.#acked : 0
  }

  /** What those calls will ask for. */
  get request(): ReceiveRequest | undefined {
    return this.#last
  }

  get #isActive(): boolean {
    return this.#isSafe && this.#rounds >= MIN_ROUNDS
  }

  receiving(request: ReceiveRequest, nowMs: number): void {
    const isAlike = request.maxMessages === 1 && request.invisibleTimeMs === this.#last?.invisibleTimeMs
    const isRound = isAlike && this.#acked > 0 && nowMs - this.#lastMs <= MAX_ROUND_MS
    this.#last = request
    this.#lastMs = nowMs
    this.#acked = Math.max(0, this.#acked - 1)
    this.#rounds = isRound ? this.#rounds + 1 : 0
    if (this.#rounds === MIN_ROUNDS) void this.#checkBrokers()
  }

  ackBegan(): void {
    this.#acking++
  }

  ackEnded(): void {
    this.#acking--
    this.#acked++
    this.#checkSoon()
  }

  readonly #checkSoon = coalesced(() => {
    if (this.#acked === 0) return
    const wasActive = this.#isActive
    this.#acked = 0
    this.#rounds = 0
    if (wasActive) this.#onUnwanted()
  })

  /**
   * A message that is handed back must keep its attempts. A process that exits hands nothing back, so a message also
   * needs a further attempt.
   */
  async #checkBrokers(): Promise<void> {
    const { instance, subscriptions, retryLimit } = this.#member
    const { routes, features } = instance
    const queueDatas = [...subscriptions.current.keys()].flatMap(topic => routes.get(topic)?.queueDatas ?? [])
    const brokerNames = [...new Set(queueDatas.map(({ brokerName }) => brokerName))]
    this.#isSafe = false
    if (!brokerNames.every(name => features.of(routes.masterAddress(name) ?? '')?.acksInPops === true)) return
    this.#isSafe = (await Promise.all(brokerNames.map(name => retryLimit(name)))).every(limit => limit > 0)
  }
}
