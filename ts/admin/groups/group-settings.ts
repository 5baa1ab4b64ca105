import { checkGroup } from '../../client/validators.js'
import { InvalidArgumentError, excerpt, toError } from '../../errors.js'
import type { GroupLimits } from './group-limit-settings.js'
import { limitsOf } from './group-limit-settings.js'
import type { GroupTopicSettings } from './group-topic-settings.js'
import { topicSettingsOf } from './group-topic-settings.js'
import type { LiteGroupSettings } from './lite-group-settings.js'
import { liteSettingsOf } from './lite-group-settings.js'
import type { ResponseBody } from '../requests/response-body.js'

/** The settings of a consumer group (`remoting/protocol/subscription/SubscriptionGroupConfig.java`). */
export interface GroupSettings {
  /** Whether the group may consume. @default true */
  readonly consumeEnable?: boolean
  /** Stored for Apache's tools; `consumeFromWhere` of the consumer decides where a new group starts. @default true */
  readonly consumeFromMinEnable?: boolean
  /** Whether members may use `BROADCASTING`. @default true */
  readonly consumeBroadcastEnable?: boolean
  /** Marks the group as ordered, for POP and gRPC consumers. Pull-based consumers choose by their listener. @default false, and true for a lite group */
  readonly consumeMessageOrderly?: boolean
  /** The number of queues of its retry topic. @default 1 */
  readonly retryQueueNums?: number
  /** Retries before a message becomes a dead letter, unless the consumer sets `maxReconsumeTimes`. @default 16 */
  readonly retryMaxTimes?: number
  /** The id of the broker to pull from; 0 is the master. @default 0 */
  readonly brokerId?: number
  /** The id of the broker to pull from when the group is far behind. @default 1 */
  readonly whichBrokerWhenConsumeSlowly?: number
  /** Whether brokers notify the members when one joins or leaves. @default true */
  readonly notifyConsumerIdsChangedEnable?: boolean
  /** The consume timeout in minutes. This package's broker only stores it. @default 15 */
  readonly consumeTimeoutMinute?: number
}

/** The settings of a group on one broker. */
export type GroupConfig = Required<GroupSettings> &
  LiteGroupSettings &
  GroupLimits &
  GroupTopicSettings & { readonly group: string }

/** Built-in groups (`common/MixAll.java#PREDEFINE_GROUP_SET`). */
const PREDEFINED: ReadonlySet<string> = new Set([
  'DEFAULT_CONSUMER',
  'DEFAULT_PRODUCER',
  'TOOLS_CONSUMER',
  'SCHEDULE_CONSUMER',
  'FILTERSRV_CONSUMER',
  '__MONITOR_CONSUMER',
  'CLIENT_INNER_PRODUCER',
  'SELF_TEST_P_GROUP',
  'SELF_TEST_C_GROUP',
  'CID_ONS-HTTP-PROXY',
  'CID_ONSAPI_PERMISSION',
  'CID_ONSAPI_OWNER',
  'CID_ONSAPI_PULL',
  'CID_RMQ_SYS_TRANS'
])

/** The default settings. */
export const GROUP_DEFAULTS: Required<GroupSettings> = {
  consumeEnable: true,
  consumeFromMinEnable: true,
  consumeBroadcastEnable: true,
  consumeMessageOrderly: false,
  retryQueueNums: 1,
  retryMaxTimes: 16,
  brokerId: 0,
  whichBrokerWhenConsumeSlowly: 1,
  notifyConsumerIdsChangedEnable: true,
  consumeTimeoutMinute: 15
}

/** Parses a group's settings from a response. */
export function groupConfig(response: ResponseBody): GroupConfig {
  const settings = Object.entries(GROUP_DEFAULTS).map(([name, value]) => {
    const isThere = response.members[name] !== undefined
    return [name, !isThere ? value : typeof value === 'boolean' ? response.flag(name) : response.number(name)]
  })
  const attributes = response.textEntries('attributes')
  return {
    group: response.text('groupName'),
    ...(Object.fromEntries(settings) as Required<GroupSettings>),
    ...liteSettingsOf(attributes),
    ...limitsOf(attributes),
    ...topicSettingsOf(attributes)
  }
}

/** Validates settings, and drops undefined ones. */
export function givenGroupSettings(settings: GroupSettings): GroupSettings {
  const entries = Object.entries(settings).filter(([, value]) => value !== undefined)
  for (const [name, value] of entries) {
    const usual = (GROUP_DEFAULTS as Readonly<Record<string, unknown>>)[name]
    if (usual === undefined) {
      throw new InvalidArgumentError(
        `unknown group setting ${excerpt(name)}; valid settings are ${Object.keys(GROUP_DEFAULTS).join(', ')}, maxInFlight, rateLimit, topics, liteParent, liteMode`
      )
    }
    const fits = typeof usual === 'boolean' ? typeof value === 'boolean' : Number.isInteger(value)
    if (!fits) {
      throw new InvalidArgumentError(
        `${name} must be ${typeof usual === 'boolean' ? 'true or false' : 'a whole number'}`
      )
    }
  }
  return Object.fromEntries(entries)
}

/** @throws InvalidArgumentError for an invalid group name */
export function checkedGroup(group: string): string {
  try {
    if (typeof group !== 'string') throw new InvalidArgumentError('the consumer group must be a string')
    checkGroup('consumer group', group, '')
  } catch (error) {
    throw new InvalidArgumentError(toError(error).message, { cause: error })
  }
  return group
}

/** False for built-in and system groups. */
export function isGroupOfUser(group: string): boolean {
  return !PREDEFINED.has(group) && !group.startsWith('CID_RMQ_SYS_')
}
