import type { ClientInstance } from '../../client/client-instance.js'
import { ProtocolError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseFastJson } from '../../route/fast-json.js'
import { timers } from '../../timers.js'

/** The default of a group's `retryMaxTimes`. */
export const DEFAULT_MAX_RECONSUME_TIMES = 16
/** An administrator may change the group's settings. */
const CACHE_MS = 10_000

/** How many retries a message gets: the consumer's own limit, or else the group's `retryMaxTimes` on each broker. */
export class RetryLimits {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #ownLimit: number
  readonly #cache = new Map<string, { readonly atMs: number; readonly limit: Promise<number> }>()
  readonly #onFailure: ((error: unknown, brokerName: string) => void) | undefined

  /** @param onFailure called if the first request to a broker fails. An ACL or a 4.x broker refuses it permanently */
  constructor(
    instance: ClientInstance,
    config: { readonly consumerGroup: string; readonly maxReconsumeTimes: number },
    onFailure?: (error: unknown, brokerName: string) => void
  ) {
    this.#instance = instance
    this.#group = config.consumerGroup
    this.#ownLimit = config.maxReconsumeTimes
    this.#onFailure = onFailure
  }

  /** Never rejects: if the group's setting cannot be read, it returns the last known value or the default. */
  async at(brokerName: string): Promise<number> {
    if (this.#ownLimit >= 0) return this.#ownLimit
    const cached = this.#cache.get(brokerName)
    if (cached !== undefined && timers.now() - cached.atMs < CACHE_MS) return cached.limit
    const limit = this.#fetch(brokerName).catch((error: unknown) => {
      if (cached === undefined) this.#onFailure?.(error, brokerName)
      return cached?.limit ?? DEFAULT_MAX_RECONSUME_TIMES
    })
    this.#cache.set(brokerName, { atMs: timers.now(), limit })
    return limit
  }

  async #fetch(brokerName: string): Promise<number> {
    const instance = this.#instance
    const address = instance.routes.masterAddress(brokerName)
    if (address === undefined) throw instance.brokerNotExist(brokerName)
    const code = RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG
    const { body } = await instance.brokerApi.invoke(address, code, { group: this.#group }, instance.waitOptions())
    const { retryMaxTimes } = (parseFastJson(body, 'the group settings') ?? {}) as { retryMaxTimes?: unknown }
    if (typeof retryMaxTimes === 'number') return retryMaxTimes
    throw new ProtocolError(`the response of ${address} to request ${code} has no retryMaxTimes`)
  }
}
