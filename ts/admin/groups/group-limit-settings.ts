import { InvalidArgumentError, quoted } from '../../errors.js'

/**
 * Limits for all POP and gRPC consumers of a group together, over all its topics. Each broker enforces them on its own messages, so a
 * topic on three brokers allows three times as much. Pull consumers are not limited.
 */
export interface GroupLimitSettings {
  /**
   * How many messages the consumers may hold at a time, from 1 to 1,000,000. One that waits for its retry does not
   * count. In a lite group it counts the lite topics that members hold, each of which runs one job at a time. `null`
   * removes the limit.
   *
   * @default no limit
   */
  readonly maxInFlight?: number | null
  /**
   * Deliveries per second, retries included, from 0.00001 to 1,000,000: 0.1 is one in ten seconds. `null` removes the limit.
   *
   * @default no limit
   */
  readonly rateLimit?: number | null
}

/** The limits that a group has on a broker; see {@link GroupLimitSettings}. */
export interface GroupLimits {
  /** Absent without this limit. */
  readonly maxInFlight?: number
  /** Deliveries per second. Absent without this limit. */
  readonly rateLimit?: number
}

type Attributes = Readonly<Record<string, string>>

const MAX = 1_000_000
const LIMITS = [
  { name: 'maxInFlight', attribute: 'limit.inflight', min: 1, isWhole: true },
  { name: 'rateLimit', attribute: 'limit.rate', min: 0.00001, isWhole: false }
] as const

export function limitsOf(attributes: Attributes): GroupLimits {
  const present = LIMITS.filter(({ attribute }) => attribute in attributes)
  return Object.fromEntries(present.map(({ name, attribute }) => [name, Number(attributes[attribute])]))
}

/** Whether the settings ask for a limit. */
export function setsLimit(settings: GroupLimitSettings): boolean {
  return LIMITS.some(({ name }) => typeof settings[name] === 'number')
}

/**
 * The attributes of a request, which lists changes (`+name`, `-name`).
 *
 * @param present those of the group
 * @throws InvalidArgumentError
 */
export function limitAttributeChanges(settings: GroupLimitSettings, present: Attributes = {}): Attributes {
  const changes: Record<string, string> = {}
  for (const { name, attribute, min, isWhole } of LIMITS) {
    const value = settings[name]
    if (value === null && attribute in present) changes[`-${attribute}`] = ''
    if (value === null || value === undefined) continue
    if (!(isWhole ? Number.isInteger(value) : Number.isFinite(value)) || value < min || value > MAX) {
      const kind = isWhole ? 'a whole number' : 'a number of messages per second'
      throw new InvalidArgumentError(`${name} must be ${kind} from ${min} to ${MAX}, or null, not ${quoted(value)}`)
    }
    changes[`+${attribute}`] = String(value)
  }
  return changes
}
