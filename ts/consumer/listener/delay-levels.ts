import type { ClientInstance } from '../../client/client-instance.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { ProtocolError, asRocketMQError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'

const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }
/** Apache's default (`store/config/MessageStoreConfig.java`). */
const DEFAULT_LEVELS = parseLevels('1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h')
/** A broker may restart with other levels. */
const CACHE_MS = 10_000

/** The duration of a default delay level, from 1. Levels beyond the last one last as long as it does. */
export function defaultDelayMs(level: number): number {
  return DEFAULT_LEVELS[Math.min(level, DEFAULT_LEVELS.length) - 1]!
}

/** The `messageDelayLevel` of each broker, fetched when a back-off needs it. */
export class DelayLevels {
  readonly #instance: ClientInstance
  readonly #report: ErrorReporter
  readonly #cache = new Map<string, { readonly atMs: number; readonly levels: Promise<readonly number[]> }>()
  readonly #reported = new Set<string>()

  constructor(instance: ClientInstance, report: ErrorReporter) {
    this.#instance = instance
    this.#report = report
  }

  /** The broker's shortest level that lasts at least `ms`, or else its longest. */
  async levelFor(brokerName: string, ms: number): Promise<number> {
    let cached = this.#cache.get(brokerName)
    if (cached === undefined || timers.now() - cached.atMs >= CACHE_MS) {
      cached = { atMs: timers.now(), levels: this.#fetch(brokerName, cached?.levels) }
      this.#cache.set(brokerName, cached)
    }
    const levels = await cached.levels
    return levels.indexOf(Math.min(Math.max(...levels), ...levels.filter(level => level >= ms))) + 1
  }

  async #fetch(brokerName: string, known: Promise<readonly number[]> | undefined): Promise<readonly number[]> {
    const instance = this.#instance
    try {
      const address = instance.routes.masterAddress(brokerName)
      if (address === undefined) throw instance.brokerNotExist(brokerName)
      const { body } = await instance.brokerApi.invoke(
        address,
        RequestCode.GET_BROKER_CONFIG,
        {},
        instance.waitOptions()
      )
      const levels = parseLevels(/^messageDelayLevel=(.*)$/m.exec(body.toString())?.[1] ?? '')
      if (levels.length === 0) throw new ProtocolError(`the settings of ${address} have no messageDelayLevel`)
      return levels
    } catch (error) {
      // An ACL or a proxy may refuse the request for good, so it is reported once.
      if (!this.#reported.has(brokerName)) {
        const assumed = known === undefined ? 'the default levels' : 'that they are unchanged'
        this.#report(
          asRocketMQError(error),
          `reading the delay levels of ${brokerName}; retry.backoff assumes ${assumed}`
        )
      }
      this.#reported.add(brokerName)
      return known ?? DEFAULT_LEVELS
    }
  }
}

function parseLevels(text: string): number[] {
  return [...text.matchAll(/(\d+)([smhd])/g)].map(([, count, unit]) => Number(count) * UNIT_MS[unit!]!)
}
