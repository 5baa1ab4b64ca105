import type { ClientInstance } from '../../client/client-instance.js'
import { ProtocolError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseFastJson } from '../../route/fast-json.js'
import { cachedPerBroker } from './broker-setting.js'

/** The default of a group's `retryMaxTimes`. */
export const DEFAULT_MAX_RECONSUME_TIMES = 16

/** How many retries a message gets: the consumer's own limit, or else the group's `retryMaxTimes` on each broker. */
export class RetryLimits {
  /** Never rejects: if the group's setting cannot be read, it returns the last known value or the default. */
  readonly at: (brokerName: string) => Promise<number>

  /** @param onFailure called if the first request to a broker fails */
  constructor(
    instance: ClientInstance,
    config: { readonly consumerGroup: string; readonly maxReconsumeTimes: number },
    onFailure?: (error: unknown, brokerName: string) => void
  ) {
    const fetch = (address: string): Promise<number> => fetchLimit(instance, address, config.consumerGroup)
    const ofGroup = cachedPerBroker(instance, fetch, DEFAULT_MAX_RECONSUME_TIMES, (error, brokerName, isKnown) => {
      if (!isKnown) onFailure?.(error, brokerName)
    })
    this.at = config.maxReconsumeTimes < 0 ? ofGroup : async () => config.maxReconsumeTimes
  }
}

async function fetchLimit(instance: ClientInstance, address: string, group: string): Promise<number> {
  const code = RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG
  const { body } = await instance.brokerApi.invoke(address, code, { group }, instance.waitOptions())
  const { retryMaxTimes } = (parseFastJson(body, 'the group settings') ?? {}) as { retryMaxTimes?: unknown }
  if (typeof retryMaxTimes === 'number') return retryMaxTimes
  throw new ProtocolError(`the response of ${address} to request ${code} has no retryMaxTimes`)
}
