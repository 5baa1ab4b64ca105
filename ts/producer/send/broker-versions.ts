import type { ClientInstance } from '../../client/client-instance.js'
import { encodeHeartbeat } from '../../client/heartbeat.js'
import type { RocketMQError } from '../../errors.js'
import { asRocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { RequestCode } from '../../remoting/request-code.js'
import { isBefore5 } from '../../remoting/version.js'
import { timers } from '../../timers.js'

/** A 4.x broker is asked again after this long, because it may have been upgraded. */
const RECHECK_MS = 30_000

/** One lookup of a broker's version, shared by all sends that depend on it. */
export class VersionLookup {
  pending = true
  isBefore5 = false
  /** Why the version is unknown. */
  error: RocketMQError | undefined
  /** Never rejects. */
  readonly done: Promise<void>
  readonly #startMs = timers.now()

  constructor(version: Promise<number>) {
    this.done = this.#settle(version)
  }

  get isStale(): boolean {
    return this.error !== undefined || (this.isBefore5 && timers.now() - this.#startMs > RECHECK_MS)
  }

  async #settle(version: Promise<number>): Promise<void> {
    try {
      this.isBefore5 = isBefore5(await version)
    } catch (error) {
      this.error = asRocketMQError(error)
    }
    this.pending = false
  }
}

/**
 * Finds out which brokers are older than 5.0. Those accept timers and batch headers but store them incorrectly, so the
 * producer has to know before it sends.
 */
export class BrokerVersions {
  readonly #instance: ClientInstance
  readonly #producerGroup: string
  /** By broker name. */
  readonly #lookups = new Map<string, VersionLookup>()

  constructor(instance: ClientInstance, producerGroup: string) {
    this.#instance = instance
    this.#producerGroup = producerGroup
  }

  /** The lookup for the broker of a queue, started now if there is no valid one. */
  of(wireQueue: MessageQueue, timeoutMs: number): VersionLookup {
    let lookup = this.#lookups.get(wireQueue.brokerName)
    if (lookup === undefined || lookup.isStale) {
      lookup = new VersionLookup(this.#request(wireQueue, timeoutMs))
      this.#lookups.set(wireQueue.brokerName, lookup)
    }
    return lookup
  }

  /** Every response carries the version, and a producer's heartbeat needs no permission. */
  async #request(wireQueue: MessageQueue, timeoutMs: number): Promise<number> {
    const { clientId, remoting } = this.#instance
    const address = await this.#instance.masterAddress(wireQueue)
    const request = { code: RequestCode.HEART_BEAT, body: encodeHeartbeat(clientId, [this.#producerGroup], []) }
    return (await remoting.invoke(address, request, { timeoutMs })).version
  }
}
