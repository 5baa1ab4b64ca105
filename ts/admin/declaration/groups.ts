/** The section `groups`. */
import { createGroup, newGroup } from '../groups/group-changes.js'
import { limitAttributeChanges } from '../groups/group-limit-settings.js'
import { GROUP_DEFAULTS, checkedGroup, givenGroupSettings, isGroupOfUser } from '../groups/group-settings.js'
import { topicAttributeChanges } from '../groups/group-topic-settings.js'
import { liteAttributeChanges } from '../groups/lite-group-settings.js'
import { type Path, checkAt, mistake } from './paths.js'
import { type SettingsByBroker, describePerBroker, planPerBroker, readPerBroker } from './per-broker.js'
import { type Entry, type Step, type Survey, withoutDefaults } from './section.js'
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
    const present = (await existingGroups(survey)).get(name) ?? new Map<string, Fields>()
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
        update: (settings, on) => groups.update(name, settings, { brokers: on, signal })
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

/** Brokers cannot be asked for one group without creating it. */
function existingGroups(survey: Survey): Promise<Map<string, SettingsByBroker>> {
  return survey.list('groups', () =>
    readPerBroker(survey, async function* (broker) {
      for await (const { group, ...settings } of survey.admin.groups.configs(broker, survey.where))
        yield [group, { topics: [], ...settings }]
    })
  )
}

async function planDeletion(survey: Survey, name: string): Promise<Step[]> {
  if (!(await existingGroups(survey)).has(name)) return []
  const loss = 'it drops the offsets, retries and dead letters of the group'
  const run = (): Promise<void> => survey.admin.groups.delete(name, { ...survey.where, offsets: true })
  return [{ change: { action: 'delete', kind: 'group', name, settings: [], loss }, run }]
}

export async function describeGroups(survey: Survey): Promise<Declared<GroupDeclaration>> {
  const masters = await survey.masters()
  const own = [...(await existingGroups(survey))].filter(([name]) => isGroupOfUser(name))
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
