import type { ClientInstance } from '../../client/client-instance.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { ProtocolError, asRocketMQError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseFastJson } from '../../route/fast-json.js'
import type { MemberConfig } from '../config/options.js'
import { cachedPerBroker } from './broker-setting.js'

/** The default of a group's `retryMaxTimes`. */
export const DEFAULT_MAX_RECONSUME_TIMES = 16

/** How many retries a message of a broker gets. Never rejects: it falls back on the last known value, or the default. */
export type RetryLimit = (brokerName: string) => Promise<number>

/** The consumer's own limit, or else the group's `retryMaxTimes`. */
export function retryLimitOf(instance: ClientInstance, config: MemberConfig, report: ErrorReporter): RetryLimit {
  if (config.maxReconsumeTimes >= 0) return async () => config.maxReconsumeTimes
  const fetch = (address: string): Promise<number> => fetchLimit(instance, address, config.consumerGroup)
  return cachedPerBroker(instance, fetch, DEFAULT_MAX_RECONSUME_TIMES, (error, brokerName, isKnown) => {
    const doing = `reading the group's retryMaxTimes from ${brokerName}; ${DEFAULT_MAX_RECONSUME_TIMES} is assumed unless retry.attempts is set`
    // For pulls the broker applies the limit itself.
    if (!isKnown && config.consumeMode === 'POP') report(asRocketMQError(error), doing)
  })
}

/** A group's settings on one broker, as far as consumers need them. */
export async function fetchGroupSettings(
  instance: ClientInstance,
  address: string,
  group: string
): Promise<{
  readonly retryMaxTimes?: unknown
  readonly consumeEnable?: unknown
  readonly consumeMessageOrderly?: unknown
}> {
  const code = RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG
  const { body } = await instance.brokerApi.invoke(address, code, { group }, instance.waitOptions())
  return parseFastJson(body, 'the group settings') ?? {}
}

async function fetchLimit(instance: ClientInstance, address: string, group: string): Promise<number> {
  const { retryMaxTimes } = await fetchGroupSettings(instance, address, group)
  if (typeof retryMaxTimes === 'number') return retryMaxTimes
  const code = RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG
  throw new ProtocolError(`the response of ${address} to request ${code} has no retryMaxTimes`)
}
