import { InvalidArgumentError, ProtocolError, quoted } from '../../errors.js'
import { suggestion } from '../../options.js'
import type * as Bodies from '../../remoting/bodies.js'
import type { Sent } from '../requests/requests.js'

/** Whom a quota is for: one user, every user that has no limit of its own, or a topic. */
export type QuotaSubject = { readonly user: string } | { readonly defaultUser: true } | { readonly topic: string }

/** The limits of a quota. One that is absent does not apply. `Infinity` exempts a user from the default's limit. */
export interface QuotaLimits {
  /** Messages sent a second, by a user or to a topic, on each broker. */
  readonly sendMessagesPerSecond?: number
  /** Bytes of their bodies and properties a second, as they arrive, on each broker. */
  readonly sendBytesPerSecond?: number
  /** Bytes of stored records that a user reads a second, on each broker. */
  readonly readBytesPerSecond?: number
  /** A user's connections to each broker process. */
  readonly maxConnections?: number
  /** Topics that a user has created and that still exist. 0 allows none. */
  readonly maxTopics?: number
  /** The same for consumer groups. */
  readonly maxGroups?: number
  /** The same for schedules. */
  readonly maxSchedules?: number
  /** Bytes of a topic's stored records on each broker. */
  readonly maxBytes?: number
}

/** The name of a limit. */
export type QuotaName = keyof QuotaLimits

/** What a topic does at its `maxBytes`: refuse sends, or drop its oldest messages. */
export type WhenFull = 'refuse' | 'dropOldest'

/** Changes to a quota. A limit that is absent stays as it is, and `null` removes one. */
export type QuotaSettings = { readonly [Name in QuotaName]?: number | null | undefined } & {
  /** `dropOldest` needs Delete on the topic. @default as before, and `refuse` at first */
  readonly whenFull?: WhenFull | undefined
}

/** A quota as it was set. */
export interface Quota extends QuotaLimits {
  readonly subject: QuotaSubject
  /** Present with `maxBytes`. */
  readonly whenFull?: WhenFull
  /** The brokers that have it with these limits. */
  readonly brokers: readonly string[]
}

/** How much of one limit a user or topic uses on one broker. The counts begin at the broker's start. */
export interface QuotaUsage {
  readonly subject: { readonly user: string } | { readonly topic: string }
  readonly quota: QuotaName
  readonly brokerName: string
  /** The user's own limit, or else the default's. */
  readonly limit: number
  /** In the unit of the limit. A rate is the average of the last seconds. */
  readonly used: number
  /** Requests that were delayed. */
  readonly slowed: number
  /** Requests that were refused. */
  readonly refused: number
  /** Messages that were dropped. */
  readonly dropped: number
  /** Whether a request was delayed in the last 10 seconds. */
  readonly isSlowing: boolean
  /** Whether a request was refused in the last 10 seconds. For `maxBytes`: whether sends are refused now. */
  readonly isRefusing: boolean
  /** Whether messages were dropped in the last 10 seconds. */
  readonly isDropping: boolean
}

const RATES = ['sendMessagesPerSecond', 'sendBytesPerSecond'] as const
const COUNTS = ['maxTopics', 'maxGroups', 'maxSchedules'] as const
const OF_USERS = [...RATES, 'readBytesPerSecond', 'maxConnections', ...COUNTS] as const
const OF_TOPICS = [...RATES, 'maxBytes'] as const
/** All limits, in the order in which they are shown. */
export const QUOTA_NAMES: readonly QuotaName[] = [...OF_USERS, 'maxBytes']
/** `Infinity` on the wire. */
const UNLIMITED = -1

/** The subject as the broker writes it. @throws InvalidArgumentError */
export function encodeSubject(subject: QuotaSubject): string {
  const given = Object.entries(subject ?? {}).filter(([, value]) => value !== undefined)
  const [key, value] = given.length === 1 ? given[0]! : []
  if (key === 'defaultUser' && value === true) return 'Default'
  if (typeof value === 'string' && value !== '' && (key === 'user' || key === 'topic'))
    return `${key === 'user' ? 'User' : 'Topic'}:${value}`
  throw new InvalidArgumentError(
    `a quota is for { user }, { topic } or { defaultUser: true }, not for ${quoted(subject)}`
  )
}

export function decodeSubject(text: string): QuotaSubject {
  return text === 'Default' ? { defaultUser: true } : decodeNamed(text)
}

function decodeNamed(text: string): QuotaUsage['subject'] {
  const [, kind, name] = /^(User|Topic):(.+)$/s.exec(text) ?? []
  if (name === undefined) throw new ProtocolError(`the broker has a quota for the unknown subject ${quoted(text)}`)
  return kind === 'User' ? { user: name } : { topic: name }
}

/** The body of a request that makes these changes. @throws InvalidArgumentError */
export function encodeSettings(subject: QuotaSubject, settings: QuotaSettings): Sent<Bodies.QuotaChange> {
  if (typeof settings !== 'object' || settings === null)
    throw new InvalidArgumentError(`the settings of a quota must be an object, not ${quoted(settings)}`)
  const { whenFull, ...given } = settings
  const isTopic = encodeSubject(subject).startsWith('Topic:')
  const known: readonly string[] = isTopic ? OF_TOPICS : OF_USERS
  const limits: Record<string, number | null> = {}
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined) continue
    if (!known.includes(name)) {
      const hint = (QUOTA_NAMES as readonly string[]).includes(name) ? '' : suggestion(name, known)
      const list = `its limits are ${known.join(', ')}`
      throw new InvalidArgumentError(
        `the quota of a ${isTopic ? 'topic' : 'user'} has no ${quoted(name)}: ${list}${hint}`
      )
    }
    limits[name] = encodeLimit(name, value, encodeSubject(subject).startsWith('User:'))
  }
  if (whenFull !== undefined && whenFull !== 'refuse' && whenFull !== 'dropOldest')
    throw new InvalidArgumentError(`whenFull must be 'refuse' or 'dropOldest', not ${quoted(whenFull)}`)
  if (whenFull === undefined && Object.keys(limits).length === 0)
    throw new InvalidArgumentError(`the settings name no limit; the limits are ${known.join(', ')}`)
  return { limits, whenFull }
}

function encodeLimit(name: string, value: number | null, mayBeInfinite: boolean): number | null {
  if (value === Infinity && mayBeInfinite) return UNLIMITED
  const min = (COUNTS as readonly string[]).includes(name) ? 0 : 1
  if (value === null || (Number.isSafeInteger(value) && value >= min)) return value
  const others = mayBeInfinite ? 'Infinity or null' : 'or null'
  throw new InvalidArgumentError(`${name} must be a whole number from ${min}, ${others}, not ${quoted(value)}`)
}

/** The body of a request that removes all limits. */
export function encodeRemoval(): Bodies.QuotaChange {
  return { limits: Object.fromEntries(QUOTA_NAMES.map(name => [name, null])) }
}

export function decodeLimits({ limits, whenFull }: Bodies.Quota): Omit<Quota, 'subject' | 'brokers'> {
  const present = QUOTA_NAMES.filter(name => name in limits)
  return {
    ...Object.fromEntries(present.map(name => [name, limits[name] === UNLIMITED ? Infinity : limits[name]])),
    ...(present.includes('maxBytes') && { whenFull })
  }
}

export function decodeUsage({ subject, quota, ...figures }: Bodies.QuotaUsage, brokerName: string): QuotaUsage {
  return { subject: decodeNamed(subject), quota, brokerName, ...figures }
}
