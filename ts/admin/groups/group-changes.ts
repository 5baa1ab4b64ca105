/** The requests that create and change groups, with the checks that brokers leave to the client. */
import { isDeepStrictEqual } from 'node:util'
import type { ResponseBody } from '../requests/response-body.js'
import { NotSupportedError } from '../../errors.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { GroupLimitSettings } from './group-limit-settings.js'
import { limitAttributeChanges, setsLimit } from './group-limit-settings.js'
import type { GroupSettings } from './group-settings.js'
import { GROUP_DEFAULTS, checkedGroup, givenGroupSettings } from './group-settings.js'
import { DECLARED_NOW, declarationFor, findStarts, storeStarts, withoutDeclaredTopics } from './group-start.js'
import type { GroupTopicSettings } from './group-topic-settings.js'
import { topicAttributeChanges } from './group-topic-settings.js'
import type { LiteGroupSettings } from './lite-group-settings.js'
import { liteAttributeChanges } from './lite-group-settings.js'
import { readParentInfo } from './lite-groups.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'

/** All that can be set on a group. */
type AllGroupSettings = GroupSettings & GroupLimitSettings & GroupTopicSettings & LiteGroupSettings

/** A group that is to be created. */
export interface NewGroup {
  readonly name: string
  readonly settings: AllGroupSettings
}

/** The given settings that brokers keep as fields of a group. @throws InvalidArgumentError */
export function fieldChanges(settings: AllGroupSettings): GroupSettings {
  const {
    liteParent: _parent,
    liteMode: _mode,
    maxInFlight: _max,
    rateLimit: _rate,
    topics: _topics,
    ...others
  } = settings
  return givenGroupSettings(others)
}

/**
 * The changes for those that they keep as attributes.
 *
 * @param present undefined for a new group
 * @throws InvalidArgumentError
 */
export function attributeChanges(
  group: string,
  settings: AllGroupSettings,
  present?: Readonly<Record<string, string>>
): object {
  return {
    ...liteAttributeChanges(group, settings, present),
    ...limitAttributeChanges(settings, present),
    ...topicAttributeChanges(settings, present)
  }
}

/** @throws InvalidArgumentError if the name or a setting is invalid */
export function newGroup(name: string, settings: AllGroupSettings): NewGroup {
  const group = { name: checkedGroup(name), settings }
  bodyOf(group)
  return group
}

/** @throws InvalidArgumentError */
function bodyOf({ name, settings }: NewGroup): object {
  const attributes = attributeChanges(name, settings)
  // Apache's SDKs keep the order of a lite topic only in an orderly group.
  const lite = settings.liteParent !== undefined && { consumeMessageOrderly: true }
  return { ...GROUP_DEFAULTS, ...lite, ...fieldChanges(settings), attributes, groupName: name }
}

/** Whether a group on a broker has the settings that it is to get. */
export function isAsWanted(present: ResponseBody, { name, settings }: NewGroup): boolean {
  const attributes = present.textEntries('attributes')
  return (
    Object.entries(fieldChanges(settings)).every(([key, value]) => isDeepStrictEqual(present.members[key], value)) &&
    Object.entries(attributeChanges(name, settings)).every(([change, value]) => attributes[change.slice(1)] === value)
  )
}

/** The settings for a broker that cannot keep declared topics. */
export function withoutTopics({ topics: _topics, ...others }: AllGroupSettings): AllGroupSettings {
  return others
}

/** It would overwrite an existing group, so the caller has looked for it on these brokers first. */
export async function createGroup(
  requests: AdminRequests,
  { name, settings }: NewGroup,
  brokers: readonly BrokerAt[],
  options: AdminCallOptions
): Promise<void> {
  checkSupported(requests, brokers, settings)
  if (setsLimit(settings)) await checkHasLimits(requests, name, brokers, options)
  if (settings.liteParent !== undefined) await checkParent(requests, settings.liteParent, options)
  const { topics = [] } = settings
  const declaration = await declarationFor(requests, name, brokers, options)
  const lacking = topics.length === 0 ? [] : await withoutDeclaredTopics(requests, name, brokers, options)
  const isNew = declaration === DECLARED_NOW
  const starts = await findStarts(requests, { group: name, topics, isNew }, lacking, options)
  await Promise.all(
    brokers.map(broker => {
      const body = bodyOf({ name, settings: lacking.includes(broker) ? withoutTopics(settings) : settings })
      return requests.onMaster(broker, options, ({ address }) =>
        putGroup(requests, address, { ...body, declaration }, options)
      )
    })
  )
  await storeStarts(requests, name, starts, options)
}

export function checkSupported(
  requests: AdminRequests,
  brokers: readonly BrokerAt[],
  settings: AllGroupSettings
): void {
  for (const name of ['consumeMessageOrderly', 'consumeTimeoutMinute'] as const) {
    if ((settings[name] ?? GROUP_DEFAULTS[name]) !== GROUP_DEFAULTS[name])
      requests.require5x(brokers, `group setting ${name}`)
  }
}

/** Before any change, because Apache's 4.x would accept the attributes and ignore them. */
export async function checkHasLimits(
  requests: AdminRequests,
  group: string,
  brokers: readonly BrokerAt[],
  options: AdminCallOptions
): Promise<void> {
  const fields = { consumerGroup: group }
  for (const { brokerName, address } of brokers) {
    try {
      await requests.invoke(address, RequestCode.GET_GROUP_LIMITS, { fields }, options)
    } catch (error) {
      // The change itself needs only Create.
      if (hasResponseCode(error, ResponseCode.NO_PERMISSION)) continue
      if (!(error instanceof NotSupportedError)) throw error
      throw new NotSupportedError(
        `broker ${brokerName} cannot limit group ${group}: Apache's broker and earlier releases have no group limits; ` +
          'set consumeThreadMax on each consumer instead, and rateLimit on each PushConsumer',
        { cause: error }
      )
    }
  }
}

/** Brokers bind a group to any name, and it would never get a message. */
async function checkParent(requests: AdminRequests, parent: string, options: AdminCallOptions): Promise<void> {
  const brokers = await requests.mastersOf(parent, options, 'shared')
  await Promise.all(brokers.map(({ address }) => readParentInfo(requests, address, parent, options)))
}

export async function putGroup(
  requests: AdminRequests,
  address: string,
  body: object,
  options: AdminCallOptions
): Promise<void> {
  await requests.invoke(address, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, { body }, options)
}
