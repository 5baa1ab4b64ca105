import type { ClientInstance } from '../../client/client-instance.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { ProtocolError, asRocketMQError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { cachedPerBroker } from '../member/broker-setting.js'
import type { Retry } from '../member/send-back.js'

const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }
/** Apache's default (`store/config/MessageStoreConfig.java`). */
const DEFAULT_LEVELS = parseLevels('1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h')

/** The duration of a default delay level, from 1. Levels beyond the last one last as long as it does. */
export function defaultDelayMs(level: number): number {
  return DEFAULT_LEVELS[Math.min(level, DEFAULT_LEVELS.length) - 1]!
}

/** The shortest level that lasts at least `ms`, or else the longest. */
export function levelFor(levels: readonly number[], ms: number): number {
  return levels.indexOf(Math.min(Math.max(...levels), ...levels.filter(level => level >= ms))) + 1
}

/**
 * Turns a back-off into the delay of a retry on a broker: exact where that has timers for retries, and otherwise one of
 * its levels. A back-off beyond both gets the longest that the broker has.
 */
export function retryDelays(
  instance: ClientInstance,
  report: ErrorReporter
): (brokerName: string, ms: number) => Promise<Delay> {
  const levelsOf = delayLevels(instance, report)
  return async (brokerName, ms) => {
    const address = instance.routes.masterAddress(brokerName)
    const maxMs = address === undefined ? undefined : instance.features.latest(address)?.maxRetryDelayMs
    if (maxMs !== undefined && ms <= maxMs) return exactDelay(ms)
    const levels = await levelsOf(brokerName)
    return maxMs !== undefined && maxMs > Math.max(...levels) ? exactDelay(maxMs) : { delayLevel: levelFor(levels, ms) }
  }
}

type Delay = Pick<Retry, 'delayLevel' | 'delayMs'>

/** The level is for a master of an earlier release, to which a slave may forward the request. */
export function exactDelay(ms: number): Delay {
  return { delayLevel: levelFor(DEFAULT_LEVELS, ms), delayMs: Math.ceil(ms) }
}

/** The `messageDelayLevel` of each broker, fetched when a back-off needs it. */
function delayLevels(instance: ClientInstance, report: ErrorReporter): (broker: string) => Promise<number[]> {
  async function fetch(address: string): Promise<number[]> {
    const { body } = await instance.brokerApi.invoke(address, RequestCode.GET_BROKER_CONFIG, {}, instance.waitOptions())
    const levels = parseLevels(/^messageDelayLevel=(.*)$/m.exec(body.toString())?.[1] ?? '')
    if (levels.length === 0) throw new ProtocolError(`the settings of ${address} have no messageDelayLevel`)
    return levels
  }
  return cachedPerBroker(instance, fetch, DEFAULT_LEVELS, (error, brokerName, isKnown) => {
    const assumed = isKnown ? 'that they are unchanged' : 'the default levels'
    report(asRocketMQError(error), `reading the delay levels of ${brokerName}; retry.backoff assumes ${assumed}`)
  })
}

function parseLevels(text: string): number[] {
  return [...text.matchAll(/(\d+)([smhd])/g)].map(([, count, unit]) => Number(count) * UNIT_MS[unit!]!)
}
