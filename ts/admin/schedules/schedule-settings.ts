import { checkMessage } from '../../client/validators.js'
import { InvalidArgumentError, excerpt, quoted } from '../../errors.js'
import type { MessageInit } from '../../message/message.js'
import { Message } from '../../message/message.js'
import { MessageConst, userProperties } from '../../message/properties.js'
import type { AnyTopic, TopicMessageInit } from '../../message/typed-topic.js'
import { definedMessage, isDefinition } from '../../message/typed-topic.js'
import { suggestion } from '../../options.js'

import type { ScheduleDefinition, ScheduleView, Timing } from '../../remoting/bodies.js'
import type { Sent } from '../requests/requests.js'

/** What a schedule sends. Body and properties together have at most 16 KiB. */
export interface ScheduleMessage extends Pick<MessageInit, 'topic' | 'body' | 'tags' | 'keys' | 'properties'> {
  /** The priority from 0, for priority topics. */
  readonly priority?: number | undefined
  /** The lite topic under `topic`, which must be a parent or not exist yet: 1 to 64 letters, digits, `-` or `_`. */
  readonly liteTopic?: string | undefined
}

/** When a schedule is due, by the broker's clock. */
export type ScheduleTiming =
  | {
      /** Five fields from the minute to the day of the week, six with the second first, or a name such as `@daily`. */
      readonly cron: string
      /** An IANA name, such as `Europe/Berlin`. @default 'UTC' */
      readonly timeZone?: string | undefined
      readonly everyMs?: undefined
    }
  | {
      /** An interval of at least 1,000 ms. Its multiples since the epoch are due, so an hourly one fires on the hour. */
      readonly everyMs: number
      readonly cron?: undefined
      readonly timeZone?: undefined
    }

/** What is sent when several times are due at once, as after downtime: a message for the latest, or for each of the last 1,000. */
export type CatchUp = 'latest' | 'all'

/** The definition of a schedule. */
export type ScheduleSettings = ScheduleTiming & {
  readonly message: ScheduleMessage
  /** @default 'latest' */
  readonly catchUp?: CatchUp | undefined
  /**
   * A consumer group. While it has not finished the last message, due times are skipped, so runs do not pile up. The next
   * message counts them as `missed`. It cannot be combined with `catchUp: 'all'`. @default none
   */
  readonly waitFor?: string | undefined
}

/** The state of a schedule. Times are milliseconds since the epoch. */
export interface ScheduleInfo {
  readonly name: string
  /** The broker that fires it. */
  readonly brokerName: string
  readonly topic: string
  /** Undefined for an interval, as is `timeZone`. */
  readonly cron: string | undefined
  readonly timeZone: string | undefined
  /** Undefined for a cron expression. */
  readonly everyMs: number | undefined
  readonly catchUp: CatchUp
  /** Absent unless it waits for a group. */
  readonly waitFor?: string
  readonly paused: boolean
  /** In the past while it cannot fire. Undefined if it is paused, or has no more times. */
  readonly nextDueAt: number | undefined
  /** The due time of its last message; undefined before the first. */
  readonly lastDueAt: number | undefined
  /** The sum of `missed` over its messages. */
  readonly missed: number
  /** Why it cannot fire, and what to do; undefined if it can. */
  readonly problem: string | undefined
  /** Set for a cron expression that an earlier release has accepted, but that probably has another meaning than intended. */
  readonly ambiguity?: string
}

/** A schedule with its message. */
export interface Schedule extends ScheduleInfo {
  readonly message: ScheduleMessage & { readonly body: Buffer; readonly properties: Readonly<Record<string, string>> }
}

const MESSAGE_FIELDS = ['topic', 'body', 'tags', 'keys', 'properties', 'priority', 'liteTopic']

function checkFields(what: string, given: object, names: readonly string[]): void {
  if (typeof given !== 'object' || given === null)
    throw new InvalidArgumentError(`${what} must be an object, not ${quoted(given)}`)
  const [unknown] = Object.entries(given).find(([name, value]) => value !== undefined && !names.includes(name)) ?? []
  if (unknown === undefined) return
  throw new InvalidArgumentError(
    `${what} cannot have the field ${excerpt(unknown)}, only ${names.join(', ')}${suggestion(unknown, names)}`
  )
}

function timingOf({ cron, timeZone, everyMs }: ScheduleTiming): Timing {
  if (everyMs === undefined && typeof cron === 'string' && ['string', 'undefined'].includes(typeof timeZone))
    return { cron, timeZone: timeZone ?? 'UTC' }
  if (everyMs !== undefined && Number.isSafeInteger(everyMs) && (cron ?? timeZone) === undefined) return { everyMs }
  throw new InvalidArgumentError(
    'a schedule needs either the string cron, with an optional timeZone, or everyMs in whole milliseconds'
  )
}

/**
 * The settings of a schedule whose topic is given by its definition.
 *
 * @group Supporting types, not for direct use
 */
export type TopicScheduleSettings<Topic extends AnyTopic> = ScheduleTiming &
  Omit<ScheduleSettings, 'message' | keyof ScheduleTiming> & { readonly message: TopicMessageInit<Topic> }

/** The body of a request that sets a schedule. The broker checks expression, zone and limits. @throws InvalidArgumentError */
export function encodeSettings(settings: ScheduleSettings): Sent<ScheduleDefinition> {
  checkFields('a schedule', settings, ['cron', 'timeZone', 'everyMs', 'catchUp', 'waitFor', 'message'])
  checkFields("a schedule's message", settings.message, MESSAGE_FIELDS)
  const { catchUp = 'latest', waitFor } = settings
  if (waitFor !== undefined && (typeof waitFor !== 'string' || waitFor === ''))
    throw new InvalidArgumentError(`waitFor must be the name of a consumer group, not ${quoted(waitFor)}`)
  if (catchUp !== 'latest' && catchUp !== 'all')
    throw new InvalidArgumentError(`catchUp must be 'latest' or 'all', not ${quoted(catchUp)}`)
  const { priority, ...init } = settings.message
  const message = isDefinition(init.topic) ? definedMessage(init, init.topic) : new Message(init)
  if (priority !== undefined) message.priority = priority
  checkMessage(message, Infinity)
  const properties = Object.fromEntries([...message.properties].filter(([name]) => name !== MessageConst.WAIT))
  return {
    timing: timingOf(settings),
    catchUp,
    waitFor,
    message: { body: message.body.toString('base64'), properties }
  }
}

/** @param brokerName the broker that responded */
export function decodeInfo(view: ScheduleView, brokerName: string): ScheduleInfo {
  const { cron, timeZone = 'UTC', everyMs } = view.timing
  const { name, topic, catchUp, waitFor, ambiguity, paused, missed, problem } = view
  return {
    name,
    brokerName: view.firesOn ?? brokerName,
    topic,
    cron,
    timeZone: cron && timeZone,
    everyMs,
    catchUp,
    ...(waitFor && { waitFor }),
    ...(ambiguity && { ambiguity }),
    paused,
    nextDueAt: view.nextDueMs ?? undefined,
    lastDueAt: view.lastDueMs ?? undefined,
    missed,
    problem: problem ?? undefined
  }
}

export function decodeMessage({ topic, message }: ScheduleView): Schedule['message'] {
  const { body = '', properties = {} } = { ...message }
  const priority = properties[MessageConst.PRIORITY]
  const liteTopic = properties[MessageConst.LITE_TOPIC]
  return {
    topic,
    body: Buffer.from(body, 'base64'),
    tags: properties[MessageConst.TAGS],
    keys: properties[MessageConst.KEYS],
    priority: priority === undefined ? undefined : Number(priority),
    ...(liteTopic !== undefined && { liteTopic }),
    properties: userProperties(Object.entries(properties))
  }
}
