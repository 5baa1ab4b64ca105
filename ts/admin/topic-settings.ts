import { checkNotSystemTopic, checkTopic } from '../client/validators.js'
import { InvalidArgumentError, quoted } from '../errors.js'
import { PermName } from '../route/topic-route-data.js'
import type { ResponseBody } from './response-body.js'

const MAX_QUEUES = 65_535

/** The settings of a topic (`common/TopicConfig.java`). */
export interface TopicSettings {
  /** Queues that consumers read, on each broker. @default 8 */
  readonly readQueueNums?: number
  /** Queues that producers write to, on each broker. @default 8 */
  readonly writeQueueNums?: number
  /** Bits of `PermName`: 6 is read and write, 4 is read-only, 2 is write-only. @default 6 */
  readonly perm?: number
  /** Pins the queue list on the name servers, so that producers keep their mapping while a broker is down. @default false */
  readonly order?: boolean
  /** Such as `{ 'message.type': 'FIFO' }`. An undefined value removes the attribute. @default none */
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
  readonly attributes: Readonly<Record<string, string>>
}

/** The settings to send. Of the attributes, only the changes. */
export type WantedConfig = Omit<TopicConfig, 'attributes'> & Pick<TopicSettings, 'attributes'>

/** Parses a topic's settings from a response. */
export function topicConfig(response: ResponseBody): TopicConfig {
  return {
    topic: response.text('topicName'),
    readQueueNums: response.number('readQueueNums'),
    writeQueueNums: response.number('writeQueueNums'),
    perm: response.number('perm'),
    order: response.flag('order'),
    topicSysFlag: response.number('topicSysFlag'),
    attributes: response.textEntries('attributes')
  }
}

const SETTINGS: readonly string[] = ['readQueueNums', 'writeQueueNums', 'perm', 'order', 'attributes']

/** Validates the names of settings, and drops undefined ones. */
export function givenTopicSettings(settings: TopicSettings): TopicSettings {
  const entries = Object.entries(settings).filter(([, value]) => value !== undefined)
  const unknown = entries.find(([name]) => !SETTINGS.includes(name))?.[0]
  if (unknown !== undefined) {
    throw new InvalidArgumentError(`unknown topic setting ${unknown}; valid settings are ${SETTINGS.join(', ')}`)
  }
  return Object.fromEntries(entries)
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
