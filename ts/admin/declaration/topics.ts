/** The section `topics`. Settings are compared in a flat form, where an attribute is named `attributes.<key>`. */
import { RouteError } from '../../errors.js'
import { counted } from '../../format.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'
import { pause, timers } from '../../timers.js'
import { checkKeysMayMove } from '../topics/key-order.js'
import { defaultRetentionMs } from '../topics/retention.js'
import { isBrokerAttribute, requestedKey } from '../topics/topic-attributes.js'
import type { TopicConfig, TopicSettings } from '../topics/topic-settings.js'
import { SETTING_ATTRIBUTES, TOPIC_DEFAULTS, checkTopicSettings, wantedConfig } from '../topics/topic-settings.js'
import { type Path, checkAt, mistake, pathText } from './paths.js'
import { type SettingsByBroker, describePerBroker, planPerBroker, readPerBroker } from './per-broker.js'
import { type Entry, type Step, type Survey, mapInTurns, unlessNotFound, withoutDefaults } from './section.js'
import { type Fields, checkType, entriesAt, fieldsAt, isAbsent } from './shape.js'
import type { ChangedSetting, Declared, TopicDeclaration } from './types.js'
import { wideningOfTopic } from './widening.js'

const FIELDS = {
  queues: 'number',
  readQueueNums: 'number',
  writeQueueNums: 'number',
  perm: 'number',
  order: 'boolean',
  retentionMs: 'number?',
  liteExpirationMs: 'number?',
  attributes: 'any',
  brokers: 'texts'
} as const satisfies Record<keyof TopicDeclaration, string>
const ATTRIBUTE = 'attributes.'
const SET_BY_BROKER =
  'the broker sets this attribute of a topic that exists, so this value is not applied; leave it out'
const ROUTE_TIMEOUT_MS = 10_000
const ROUTE_POLL_MS = 20

/** @throws InvalidArgumentError */
export function topicEntry(path: Path, name: string, given: unknown): Entry {
  check(path, name, {})
  if (isAbsent(path, given)) return { path, isAbsent: true, plan: survey => planDeletion(survey, name) }
  const { brokers, attributes, ...settings } = fieldsAt(path, given, FIELDS)
  const wanted: Record<string, unknown> = {}
  for (const [field, value] of Object.entries(settings)) {
    if (field !== 'queues' && field.endsWith('QueueNums') && 'queues' in settings)
      throw mistake([...path, field], 'it cannot be combined with queues, which sets both counts')
    const own = field === 'queues' ? { readQueueNums: value, writeQueueNums: value } : { [field]: value }
    // Whether it is a parent may be known only to the brokers.
    check([...path, field], name, { ...own, [`${ATTRIBUTE}message.type`]: 'LITE' })
    Object.assign(wanted, own)
  }
  // A description of a topic that other tools have made may have too few read queues, and has to remain applicable.
  if (Number(wanted['readQueueNums']) < Number(wanted['writeQueueNums']))
    wanted['readQueueNums'] = wanted['writeQueueNums']
  for (const [key, value] of entriesAt([...path, 'attributes'], attributes)) {
    const at = [...path, 'attributes', key]
    if (SETTING_ATTRIBUTES.has(key)) throw mistake(at, `use the topic's field ${SETTING_ATTRIBUTES.get(key)} instead`)
    checkType(at, value, 'text?')
    check(at, name, { [ATTRIBUTE + key]: value })
    wanted[ATTRIBUTE + requestedKey(key)] = value
  }
  // A description has the broker's own attributes. They can be given to a new topic, but not to one that exists.
  const ofBroker = Object.keys(wanted).filter(isSetByBroker)
  const changeable = Object.fromEntries(Object.entries(wanted).filter(([setting]) => !ofBroker.includes(setting)))
  const warnings = async (survey: Survey): Promise<string[]> => {
    if (ofBroker.length === 0) return []
    const present = [...(await settingsByBrokerOf(survey, name)).values()]
    if (present.length === 0) return []
    const differing = ofBroker.filter(setting => present.every(each => (each[setting] ?? null) !== wanted[setting]))
    return differing.map(setting => `${pathText([...path, setting])}: ${SET_BY_BROKER}`)
  }
  const plan = async (survey: Survey): Promise<Step[]> => {
    const [{ topics }, { signal }, present] = [survey.admin, survey.where, await settingsByBrokerOf(survey, name)]
    const steps = await planPerBroker(
      survey,
      {
        kind: 'topic',
        name,
        path,
        wanted: present.size === 0 ? wanted : changeable,
        brokers: brokers as string[] | undefined,
        check: (result, changed, exists) =>
          checkChange(survey, path, name, { result, changed, exists, setsReadQueues: 'readQueueNums' in wanted }),
        create: (flat, on) => topics.create(name, settingsOf(flat), { brokers: on, signal, force: true }),
        update: async (flat, on) => {
          // Our broker removes a queue only if nobody writes to it.
          const { readQueueNums, ...first } = flat
          const shrinks =
            'writeQueueNums' in first &&
            on.some(each => Number(readQueueNums) < Number(present.get(each)!['readQueueNums']))
          for (const part of shrinks ? [first, { readQueueNums }] : [flat])
            await topics.update(name, settingsOf(part), { brokers: on, signal, force: true })
        },
        lossBy: (changed, on) => lossBy(survey, name, changed, on),
        wideningBy: wideningOfTopic
      },
      present
    )
    // It is checked here and not by the steps, so that a refusal comes before any change.
    if (present.size > 0 && steps.some(movesKeys))
      await checkKeysMayMove(survey.admin.requests, name, { signal, force: survey.mayMoveKeys })
    return steps
  }
  const settle = async (survey: Survey): Promise<void> =>
    untilRouted(survey, name, (brokers as string[] | undefined) ?? (await survey.masters()))
  return { path, isAbsent: false, plan, warnings, settle }
}

function movesKeys({ change }: Step): boolean {
  return change.action === 'create' || change.settings.some(({ name }) => name === 'writeQueueNums')
}

/** A broker has a topic a moment before the name servers do, and only the request that has created it waits for them. */
async function untilRouted({ admin, where }: Survey, topic: string, brokers: readonly string[]): Promise<void> {
  for (const deadlineMs = timers.now() + ROUTE_TIMEOUT_MS; ; await pause(ROUTE_POLL_MS)) {
    const route = await unlessNotFound(admin.topics.wholeRoute(topic, where))
    const missing = brokers.find(name => !route?.queueDatas.some(({ brokerName }) => brokerName === name))
    if (missing === undefined) return
    if (timers.now() > deadlineMs)
      throw new RouteError(`broker ${missing} has not registered topic ${topic} with the name servers; see its log`)
  }
}

function check(path: Path, topic: string, flat: Fields): void {
  checkAt(path, () => checkTopicSettings(wantedConfig({ topic, ...TOPIC_DEFAULTS }, settingsOf(flat))))
}

interface TopicChange {
  /** The settings that a broker would have. */
  readonly result: Fields
  readonly changed: readonly ChangedSetting[]
  readonly exists: boolean
  /** Otherwise they follow the write queues. */
  readonly setsReadQueues: boolean
}

/** What to say if more queues are written than read. */
function unreadQueues(settings: Fields): string | undefined {
  const { readQueueNums, writeQueueNums } = { ...TOPIC_DEFAULTS, ...settings }
  if (readQueueNums >= writeQueueNums) return undefined
  const counts = `${writeQueueNums} queues would be written and ${readQueueNums} read`
  return `${counts}, so some messages would never be consumed; set queues`
}

async function checkChange(
  survey: Survey,
  path: Path,
  topic: string,
  { result, changed, exists, setsReadQueues }: TopicChange
): Promise<void> {
  if (changed.some(({ name }) => name === 'liteExpirationMs')) check([...path, 'liteExpirationMs'], topic, result)
  const count = changed.find(({ name }) => name.endsWith('QueueNums'))
  const unread = setsReadQueues ? unreadQueues(result) : undefined
  if (count !== undefined && unread !== undefined) throw mistake([...path, count.name], unread)
  const route = exists ? await unlessNotFound(survey.admin.topics.wholeRoute(topic, survey.where)) : undefined
  if (route?.logicalQueues !== undefined) throw mistake(path, 'it is a static topic, which a declaration cannot change')
}

function isSetByBroker(setting: string): boolean {
  return setting.startsWith(ATTRIBUTE) && isBrokerAttribute(setting.slice(ATTRIBUTE.length))
}

function settingsOf(flat: Fields): TopicSettings {
  const entries = Object.entries(flat)
  const attributes = entries.flatMap(([name, value]) =>
    name.startsWith(ATTRIBUTE) ? [[name.slice(ATTRIBUTE.length), value ?? undefined]] : []
  )
  const others = entries.filter(([name]) => !name.startsWith(ATTRIBUTE))
  return { ...Object.fromEntries(others), attributes: Object.fromEntries(attributes) as Record<string, string> }
}

function flatten({ topic: _topic, topicSysFlag: _flag, attributes, ...settings }: TopicConfig): Fields {
  const own = Object.entries(attributes).filter(([key]) => !SETTING_ATTRIBUTES.has(key))
  return { ...settings, ...Object.fromEntries(own.map(([key, value]) => [ATTRIBUTE + key, value])) }
}

/** It asks for this topic alone, because a team may have no right to list all. */
async function settingsByBrokerOf(survey: Survey, topic: string): Promise<SettingsByBroker> {
  const byBroker = new Map<string, Fields>()
  for (const broker of await survey.masters()) {
    const config = await unlessNotFound(survey.admin.topics.config(topic, broker, survey.where))
    if (config !== undefined) byBroker.set(broker, flatten(config))
  }
  return byBroker
}

async function planDeletion(survey: Survey, name: string): Promise<Step[]> {
  const brokers = [...(await settingsByBrokerOf(survey, name)).keys()]
  if (brokers.length === 0) return []
  const loss =
    dropping(await countStored(survey, name, brokers)) ?? 'it drops the messages that are still delayed, if any'
  const run = (): Promise<void> => survey.admin.topics.delete(name, survey.where)
  return [{ change: { action: 'delete', kind: 'topic', name, settings: [], loss }, run }]
}

async function lossBy(
  survey: Survey,
  topic: string,
  changed: readonly ChangedSetting[],
  brokers: readonly string[]
): Promise<string | undefined> {
  const losses: (string | undefined)[] = []
  for (const { name, from, to } of changed) {
    const isLower = typeof to === 'number' && to < ((from as number | undefined) ?? Infinity)
    if (name === 'retentionMs') {
      losses.push(dropping(await countShortened(survey, topic, to as number | undefined, brokers), 'up to '))
    } else if (name === 'liteExpirationMs' && isLower) {
      losses.push(dropping(await countStored(survey, topic, brokers), 'up to '))
    } else if (name === 'readQueueNums' && isLower) {
      losses.push(dropping(await countStored(survey, topic, brokers, to)))
    }
  }
  return losses.find(loss => loss !== undefined)
}

/** The messages that would be kept for a shorter time. Which of them are too old already, only the broker's clock can tell. */
async function countShortened(
  survey: Survey,
  topic: string,
  wantedMs: number | undefined,
  names: readonly string[]
): Promise<number> {
  const [{ requests, topics }, { where }] = [survey.admin, survey]
  const { brokers: stored = [] } = (await unlessNotFound(topics.storage(topic, where))) ?? {}
  let count = 0
  for (const broker of await survey.brokers(names)) {
    const { messages = 0, retentionMs = 0 } = stored.find(each => each.brokerName === broker.brokerName) ?? {}
    if (messages > 0 && (wantedMs ?? (await defaultRetentionMs(requests, broker, topic, where))) < retentionMs)
      count += messages
  }
  return count
}

async function countStored(survey: Survey, topic: string, brokers: readonly string[], fromQueue = 0): Promise<number> {
  const { queues = [] } = (await unlessNotFound(survey.admin.topics.stats(topic, survey.where))) ?? {}
  const own = queues.filter(({ queue }) => brokers.includes(queue.brokerName) && queue.queueId >= fromQueue)
  return own.reduce((sum, { minOffset, maxOffset }) => sum + maxOffset.subtract(minOffset).toNumber(), 0)
}

function dropping(count: number, bound = ''): string | undefined {
  return count > 0 ? `it drops ${bound}${counted(count, 'message')}` : undefined
}

/** Without static topics, whose queues a declaration cannot place. */
export async function describeTopics(survey: Survey): Promise<Declared<TopicDeclaration>> {
  const { topics } = survey.admin
  const names = new Set(await topics.list(survey.where))
  const existing = await readPerBroker(survey, async function* (broker) {
    for await (const config of topics.configs(broker, survey.where)) {
      const keepsLetters = config.topic.startsWith(DEAD_LETTER_PREFIX) && config.retentionMs !== undefined
      if (names.has(config.topic) || keepsLetters) yield [config.topic, flatten(config)]
    }
  })
  const masters = await survey.masters()
  const described = await mapInTurns([...existing], async ([name, byBroker]) => {
    const route = await unlessNotFound(topics.wholeRoute(name, survey.where))
    if (route === undefined || route.logicalQueues !== undefined) return []
    const { readQueueNums, writeQueueNums, ...others } = settingsOf(describePerBroker(byBroker, masters))
    const queues = readQueueNums === writeQueueNums ? { queues: readQueueNums } : { readQueueNums, writeQueueNums }
    return [[name, { ...withoutDefaults(queues, {}), ...withoutDefaults(others, TOPIC_DEFAULTS) }] as const]
  })
  return Object.fromEntries(described.flat())
}
