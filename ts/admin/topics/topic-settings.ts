import { checkNotSystemTopic, checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, excerpt, quoted } from '../../errors.js'
import { PermName } from '../../route/topic-route-data.js'
import type { ResponseBody } from '../requests/response-body.js'
import { requestedKey } from './topic-attributes.js'

const MAX_QUEUES = 65_535
/** The attribute that holds `retentionMs`. */
export const RETENTION_ATTRIBUTE = 'retention.ms'
export const MIN_RETENTION_MS = 1_000
export const MAX_RETENTION_MS = 36_500 * 86_400_000
const LITE_EXPIRATION_ATTRIBUTE = 'lite.topic.expiration'
const MINUTE_MS = 60_000
const MAX_LITE_EXPIRATION_MS = 30 * 86_400_000

/** The attributes that have a setting of their own, with its name. */
export const SETTING_ATTRIBUTES: ReadonlyMap<string, string> = new Map([
  [RETENTION_ATTRIBUTE, 'retentionMs'],
  [LITE_EXPIRATION_ATTRIBUTE, 'liteExpirationMs']
])

/** The settings of a new topic. */
export const TOPIC_DEFAULTS = {
  readQueueNums: 8,
  writeQueueNums: 8,
  perm: 6,
  order: false,
  topicSysFlag: 0,
  attributes: {}
}

/** The settings of a topic (`common/TopicConfig.java`). */
export interface TopicSettings {
  /** Queues that consumers read, on each broker. They are never fewer than the write queues. @default 8 */
  readonly readQueueNums?: number
  /** Queues that producers write to, on each broker. The read queues grow with them. @default 8 */
  readonly writeQueueNums?: number
  /** Bits of `PermName`: 6 is read and write, 4 is read-only, 2 is write-only. @default 6 */
  readonly perm?: number
  /**
   * Stores a fixed list of the topic's queues on the name servers, so that producers keep each key in its queue while a
   * broker is down. As with Apache's, a name server gives producers that list only if it has `orderMessageEnable=true`.
   * Only the name servers in `namesrvAddr` get the list. If the broker has more, `onError` gets a `RouteError`.
   *
   * @default false
   */
  readonly order?: boolean
  /**
   * How long messages are kept after they were stored, from 1 s to 100 years; `null` restores the default. It also applies to the
   * messages that are stored already, and overrides the attribute `retention.ms`. Apache's broker refuses it.
   *
   * @default the broker's `fileReservedTime`, and at least 14 days for dead letters. Unless that setting is set,
   *   messages also stay until their groups have finished them
   */
  readonly retentionMs?: number | null
  /**
   * For a parent of lite topics: how long after its last message a lite topic is removed, consumed or not. Whole minutes, up to 30
   * days; `null` is never. Brokers remove none before their `minLiteTTl`, 15 minutes by default.
   *
   * @default never
   */
  readonly liteExpirationMs?: number | null
  /** Such as `{ 'message.type': 'FIFO' }`, or `'LITE'` for a parent of lite topics. An undefined value removes the attribute. @default none */
  readonly attributes?: Readonly<Record<string, string | undefined>>
}

/** The settings of a topic on one broker. */
export interface TopicConfig {
  readonly topic: string
  readonly readQueueNums: number
  readonly writeQueueNums: number
  /** Bits of `PermName`. */
  readonly perm: number
  readonly order: boolean
  /** Flags for unit deployments: 1 marks a unit topic, 2 a topic with unit subscriptions. */
  readonly topicSysFlag: number
  /** Absent unless the topic has a retention of its own. `TopicAdmin#storage` has the one that applies. */
  readonly retentionMs?: number
  /** Absent unless its lite topics expire. */
  readonly liteExpirationMs?: number
  readonly attributes: Readonly<Record<string, string>>
}

/** The settings to send. Of the attributes, only the changes. */
export type WantedConfig = Omit<TopicConfig, 'attributes' | 'retentionMs' | 'liteExpirationMs'> &
  Pick<TopicSettings, 'attributes'>

/** Parses a topic's settings from a response. */
export function topicConfig(response: ResponseBody): TopicConfig {
  const stored = Object.entries(response.textEntries('attributes'))
  const attributes = Object.fromEntries(stored.map(([key, value]) => [requestedKey(key), value]))
  const retention = attributes[RETENTION_ATTRIBUTE]
  const liteExpirationMs = Number(attributes[LITE_EXPIRATION_ATTRIBUTE]) * MINUTE_MS
  return {
    topic: response.text('topicName'),
    readQueueNums: response.number('readQueueNums'),
    writeQueueNums: response.number('writeQueueNums'),
    perm: response.number('perm'),
    order: response.flag('order'),
    topicSysFlag: response.number('topicSysFlag'),
    ...(retention !== undefined && { retentionMs: Number(retention) }),
    ...(liteExpirationMs > 0 && { liteExpirationMs }),
    attributes
  }
}

const SETTINGS: readonly string[] = [
  'readQueueNums',
  'writeQueueNums',
  'perm',
  'order',
  'retentionMs',
  'liteExpirationMs',
  'attributes'
]

/** Validates the names of settings, and drops undefined ones. */
function givenTopicSettings({ topic, topicSysFlag }: TopicConfig, settings: TopicSettings): TopicSettings {
  // A result of `config()` has these too, and may be passed back.
  const fixed = new Map<string, unknown>(Object.entries({ topic, topicSysFlag }))
  const entries = Object.entries(settings).filter(([name, value]) => value !== undefined && value !== fixed.get(name))
  const unknown = entries.find(([name]) => !SETTINGS.includes(name))?.[0]
  if (unknown !== undefined) {
    throw new InvalidArgumentError(
      `unknown topic setting ${excerpt(unknown)}; valid settings are ${SETTINGS.join(', ')}`
    )
  }
  return Object.fromEntries(entries)
}

/** The settings of a topic after a change, as they are sent. @throws InvalidArgumentError for an invalid retention or expiration */
export function wantedConfig(present: TopicConfig, settings: TopicSettings): WantedConfig {
  const { retentionMs, liteExpirationMs, attributes: given = {}, ...others } = givenTopicSettings(present, settings)
  const attributes =
    liteExpirationMs === undefined
      ? given
      : { ...given, [LITE_EXPIRATION_ATTRIBUTE]: liteExpirationMinutes(present, given, liteExpirationMs) }
  const { topic, readQueueNums, writeQueueNums, perm, order, topicSysFlag } = present
  const wanted = { topic, readQueueNums, writeQueueNums, perm, order, topicSysFlag, ...others, attributes }
  if (retentionMs === undefined) return wanted
  checkRetention(retentionMs)
  const changes: Record<string, string | undefined> = { ...attributes, [RETENTION_ATTRIBUTE]: retentionMs?.toString() }
  // Brokers refuse to remove an attribute that a topic does not have.
  if (retentionMs === null && !(RETENTION_ATTRIBUTE in present.attributes)) delete changes[RETENTION_ATTRIBUTE]
  return { ...wanted, attributes: changes }
}

/**
 * The settings with the count of queues that follows from the other, so that every queue that is written is read.
 *
 * @param present undefined for a new topic
 * @throws InvalidArgumentError if they ask for fewer read queues than write queues
 */
export function withAllQueuesRead(topic: string, settings: TopicSettings, present?: TopicConfig): TopicSettings {
  const before = present ?? TOPIC_DEFAULTS
  const { readQueueNums: read, writeQueueNums: write = before.writeQueueNums } = settings
  if (read === undefined) {
    const grows = settings.writeQueueNums !== undefined && Number.isInteger(write) && write > before.readQueueNums
    return grows && write <= MAX_QUEUES ? { ...settings, readQueueNums: write } : settings
  }
  const isUnchanged = read === before.readQueueNums && write === before.writeQueueNums
  if (!(read >= 1 && read < write) || isUnchanged) return settings
  if (present === undefined && settings.writeQueueNums === undefined) return { ...settings, writeQueueNums: read }
  throw new InvalidArgumentError(
    `topic ${topic} would have ${write} write queues and ${read} read queues, so some messages would never be consumed; ` +
      'to remove queues, lower writeQueueNums first, and readQueueNums once the groups have no lag'
  )
}

/** Whether a topic has all the settings that it is to get. */
export function isAsWanted(present: TopicConfig, { attributes = {}, ...wanted }: WantedConfig): boolean {
  const fields = ['readQueueNums', 'writeQueueNums', 'perm', 'order'] as const
  return (
    fields.every(name => present[name] === wanted[name]) &&
    Object.entries(attributes).every(([key, value]) => present.attributes[key] === value)
  )
}

function liteExpirationMinutes(present: TopicConfig, changes: TopicSettings['attributes'], ms: number | null): string {
  if ({ ...present.attributes, ...changes }['message.type'] !== 'LITE')
    throw new InvalidArgumentError(`topic ${present.topic} has no lite topics to expire: its message.type is not LITE`)
  if (ms === null) return '-1'
  if (Number.isInteger(ms) && ms % MINUTE_MS === 0 && ms > 0 && ms <= MAX_LITE_EXPIRATION_MS)
    return String(ms / MINUTE_MS)
  throw new InvalidArgumentError(
    `liteExpirationMs must be null, or whole minutes from ${MINUTE_MS} (1 min) to ${MAX_LITE_EXPIRATION_MS} (30 days), not ${quoted(ms)}`
  )
}

/** @throws InvalidArgumentError */
export function checkRetention(retentionMs: number | null): void {
  if (
    retentionMs !== null &&
    !(Number.isInteger(retentionMs) && retentionMs >= MIN_RETENTION_MS && retentionMs <= MAX_RETENTION_MS)
  ) {
    throw new InvalidArgumentError(
      `retentionMs must be null, or a whole number from ${MIN_RETENTION_MS} (1 s) to ${MAX_RETENTION_MS} (100 years), not ${quoted(retentionMs)}`
    )
  }
}

/** @throws InvalidArgumentError for values that a broker would reject or misread */
export function checkTopicSettings({
  topic,
  readQueueNums,
  writeQueueNums,
  perm,
  attributes = {}
}: WantedConfig): void {
  checkTopic(topic)
  checkNotSystemTopic(topic)
  for (const [name, value] of Object.entries({ readQueueNums, writeQueueNums })) {
    if (!Number.isInteger(value) || value < 1 || value > MAX_QUEUES) {
      throw new InvalidArgumentError(`${name} must be a whole number from 1 to ${MAX_QUEUES}, not ${quoted(value)}`)
    }
  }
  const all = PermName.INHERIT | PermName.WRITE | PermName.READ
  if (!Number.isInteger(perm) || perm < 0 || perm > all) {
    throw new InvalidArgumentError(`perm must be 6 (read and write), 4 (read), 2 (write) or 0, not ${quoted(perm)}`)
  }
  const wrong = Object.entries(attributes)
    .flat()
    .find(text => text !== undefined && /[=,]/.test(text))
  if (wrong !== undefined) throw new InvalidArgumentError(`an attribute must not contain "=" or ",": ${quoted(wrong)}`)
}
