import { checkGroup } from '../client/validators.js'
import { InvalidArgumentError, toError } from '../errors.js'
import type { ResponseBody } from './response-body.js'

/** What a consumer group may have set (`remoting/protocol/subscription/SubscriptionGroupConfig.java`). */
export interface GroupSettings {
  /** Whether its members get messages. @default true */
  readonly consumeEnable?: boolean
  /** Whether a new group begins with the oldest messages, where its members wish that. @default true */
  readonly consumeFromMinEnable?: boolean
  /** Whether members may have all messages each (`BROADCASTING`). @default true */
  readonly consumeBroadcastEnable?: boolean
  /** Whether its members consume in order; brokers then keep what comes again in order too. @default false */
  readonly consumeMessageOrderly?: boolean
  /** Queues of its retry topic. @default 1 */
  readonly retryQueueNums?: number
  /** How often a message comes again before it is a dead letter. @default 16 */
  readonly retryMaxTimes?: number
  /** Id of the broker that it reads from: 0 is the master. @default 0 */
  readonly brokerId?: number
  /** Id of the broker that it reads from when it is far behind. @default 1 */
  readonly whichBrokerWhenConsumeSlowly?: number
  /** Whether members hear at once of others that come and go. @default true */
  readonly notifyConsumerIdsChangedEnable?: boolean
  /** After how many minutes brokers think that a message is stuck. @default 15 */
  readonly consumeTimeoutMinute?: number
}

/** The settings of a group on one broker. */
export type GroupConfig = Required<GroupSettings> & { readonly group: string }

/** Groups that brokers have from the beginning (`common/MixAll.java#PREDEFINE_GROUP_SET`). */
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

/** What a group has when nothing is said. */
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

/** Settings as a broker tells of them. */
export function groupConfig(response: ResponseBody): GroupConfig {
  const settings = Object.entries(GROUP_DEFAULTS).map(([name, value]) => {
    const isThere = response.members[name] !== undefined
    return [name, !isThere ? value : typeof value === 'boolean' ? response.flag(name) : response.number(name)]
  })
  return { group: response.text('groupName'), ...(Object.fromEntries(settings) as Required<GroupSettings>) }
}

/** What is given of the settings, without members that are undefined. */
export function givenGroupSettings(settings: GroupSettings): GroupSettings {
  const entries = Object.entries(settings).filter(([, value]) => value !== undefined)
  for (const [name, value] of entries) {
    const usual = (GROUP_DEFAULTS as Readonly<Record<string, unknown>>)[name]
    if (usual === undefined) {
      throw new InvalidArgumentError(
        `a group has no setting ${name}; there are ${Object.keys(GROUP_DEFAULTS).join(', ')}`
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

/** @throws InvalidArgumentError for what is no name of a group */
export function checkedGroup(group: string): string {
  try {
    if (typeof group !== 'string') throw new InvalidArgumentError('the consumer group must be a text')
    checkGroup('consumer group', group, '')
  } catch (error) {
    throw new InvalidArgumentError(toError(error).message, { cause: error })
  }
  return group
}

/** Whether it is none of those that brokers have for themselves. */
export function isGroupOfUser(group: string): boolean {
  return !PREDEFINED.has(group) && !group.startsWith('CID_RMQ_SYS_')
}
