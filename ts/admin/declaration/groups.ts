/** The section `groups`. */
import { createGroup, newGroup } from '../groups/group-changes.js'
import { type FindOptions, GROUP_FINDER, GroupFinder } from '../groups/group-finder.js'
import { limitAttributeChanges } from '../groups/group-limit-settings.js'
import type { GroupConfig } from '../groups/group-settings.js'
import {
  GROUP_DEFAULTS,
  checkedGroup,
  givenGroupSettings,
  groupConfig,
  isGroupOfUser
} from '../groups/group-settings.js'
import { hasBegun, withoutDeclaredTopics } from '../groups/group-start.js'
import { topicAttributeChanges } from '../groups/group-topic-settings.js'
import { liteAttributeChanges } from '../groups/lite-group-settings.js'
import { type Path, checkAt, mistake } from './paths.js'
import { type SettingsByBroker, describePerBroker, planPerBroker, readPerBroker } from './per-broker.js'
import { type Entry, type Step, type Survey, unlessNotFound, withoutDefaults } from './section.js'
import { type FieldType, type Fields, fieldsAt, isAbsent } from './shape.js'
import type { Declared, GroupDeclaration } from './types.js'

const FIELDS: Readonly<Record<string, FieldType>> = {
  ...Object.fromEntries(Object.entries(GROUP_DEFAULTS).map(([name, value]) => [name, typeof value as FieldType])),
  maxInFlight: 'number?',
  rateLimit: 'number?',
  topics: 'texts',
  liteParent: 'text',
  liteMode: 'text',
  brokers: 'texts'
}

/** @throws InvalidArgumentError */
export function groupEntry(path: Path, name: string, given: unknown): Entry {
  checkAt(path, () => checkedGroup(name))
  if (isAbsent(path, given)) return { path, isAbsent: true, plan: survey => planDeletion(survey, name) }
  const { brokers, ...wanted } = fieldsAt(path, given, FIELDS)
  for (const [field, value] of Object.entries(wanted)) {
    checkAt([...path, field], () => checkOf(field)({ [field]: value }))
  }
  const plan = async (survey: Survey): Promise<Step[]> => {
    const [{ groups, requests }, { signal }] = [survey.admin, survey.where]
    const present = await withBegunTopics(survey, name, wanted, await settingsByBrokerOf(survey, name))
    checkLite(path, name, wanted, present)
    return planPerBroker(
      survey,
      {
        kind: 'group',
        name,
        path,
        wanted,
        brokers: brokers as string[] | undefined,
        check: async ({ liteParent }, _changed, exists) => {
          if (!exists && typeof liteParent === 'string') await survey.requireTopic([...path, 'liteParent'], liteParent)
        },
        create: async (settings, on) =>
          createGroup(requests, newGroup(name, settings), await survey.brokers(on), { signal }),
        update: async (settings, on) =>
          groups.update(name, settings, { ...(await forChange(survey)), brokers: on, signal })
      },
      present
    )
  }
  return { path, isAbsent: false, plan }
}

function checkOf(field: string): (settings: Fields) => unknown {
  if (field in GROUP_DEFAULTS) return givenGroupSettings
  return field === 'topics' ? topicAttributeChanges : limitAttributeChanges
}

function checkLite(path: Path, group: string, wanted: GroupDeclaration, present: SettingsByBroker): void {
  const [model]: Iterable<GroupDeclaration> = present.values()
  if (model !== undefined && wanted.liteParent !== undefined && wanted.liteParent !== model.liteParent)
    throw mistake([...path, 'liteParent'], 'it cannot be changed in a group that exists; delete the group first')
  const field = wanted.liteMode === undefined ? 'liteParent' : 'liteMode'
  checkAt([...path, field], () => liteAttributeChanges(group, { ...model, ...wanted }))
}

function flatten({ group: _group, ...settings }: GroupConfig): Fields {
  return { topics: [], ...settings }
}

function finderOf(survey: Survey, purpose: 'plan' | 'change'): Promise<GroupFinder> {
  return survey.list(`groups to ${purpose}`, async () => new GroupFinder(survey.admin.requests))
}

async function settingsByBrokerOf(survey: Survey, group: string): Promise<SettingsByBroker> {
  const finder = await finderOf(survey, 'plan')
  const byBroker = new Map<string, Fields>()
  for (const brokerName of await survey.masters()) {
    const [broker] = await survey.brokers([brokerName])
    const found = await finder.find(group, broker!.address, survey.where)
    if (found !== undefined) byBroker.set(brokerName, flatten(groupConfig(found)))
  }
  return byBroker
}

/** Apache's broker does not keep the setting `topics`. It counts as set there once the group has begun in them all. */
async function withBegunTopics(
  survey: Survey,
  group: string,
  { topics = [] }: GroupDeclaration,
  present: SettingsByBroker
): Promise<SettingsByBroker> {
  const { requests } = survey.admin
  const unset = [...present].filter(([, settings]) => (settings as GroupDeclaration).topics?.length === 0)
  if (topics.length === 0 || unset.length === 0) return present
  const brokers = await survey.brokers(unset.map(([brokerName]) => brokerName))
  const lacking = await withoutDeclaredTopics(requests, group, brokers, survey.where)
  if (lacking.length === 0) return present
  for (const topic of topics) {
    if ((await unlessNotFound(hasBegun(requests, group, topic, survey.where))) !== true) return present
  }
  const begun = lacking.map(({ brokerName }) => [brokerName, { ...present.get(brokerName), topics }] as const)
  return new Map([...present, ...begun])
}

/** An update writes all settings of a group, so it reads them again: those of the plan may be out of date. */
async function forChange(survey: Survey): Promise<FindOptions> {
  return { [GROUP_FINDER]: await finderOf(survey, 'change') }
}

async function planDeletion(survey: Survey, name: string): Promise<Step[]> {
  if ((await settingsByBrokerOf(survey, name)).size === 0) return []
  const loss = 'it drops the offsets, retries and dead letters of the group'
  const run = async (): Promise<void> =>
    survey.admin.groups.delete(name, { ...(await forChange(survey)), ...survey.where, offsets: true })
  return [{ change: { action: 'delete', kind: 'group', name, settings: [], loss }, run }]
}

export async function describeGroups(survey: Survey): Promise<Declared<GroupDeclaration>> {
  const masters = await survey.masters()
  const all = await readPerBroker(survey, async function* (broker) {
    for await (const config of survey.admin.groups.configs(broker, survey.where)) yield [config.group, flatten(config)]
  })
  const own = [...all].filter(([name]) => isGroupOfUser(name))
  return Object.fromEntries(
    own.map(([name, byBroker]) => {
      const settings = describePerBroker(byBroker, masters)
      const consumeMessageOrderly = settings['liteParent'] !== undefined
      return [
        name,
        withoutDefaults(settings, { ...GROUP_DEFAULTS, consumeMessageOrderly, liteMode: 'shared', topics: [] })
      ]
    })
  )
}
