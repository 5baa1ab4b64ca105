/** The section `quotas`. */
import { isDeepStrictEqual } from 'node:util'
import { quotaSubject, size } from '../../format.js'
import type { Quota, QuotaSettings, QuotaSubject } from '../cluster-state/quota-settings.js'
import { QUOTA_NAMES, encodeSettings, encodeSubject } from '../cluster-state/quota-settings.js'
import { orIfUnsupported } from '../requests/requests.js'
import { type Path, checkAt, mistake } from './paths.js'
import { type Entry, type Step, type Survey, differences, unlessNotFound, withoutDefaults } from './section.js'
import { type FieldType, type Fields, checkType, entriesAt, fieldsAt, isAbsent } from './shape.js'
import type { QuotaDeclaration, QuotaDeclarations } from './types.js'

const FIELDS = Object.fromEntries([...QUOTA_NAMES, 'whenFull'].map((name): [string, FieldType] => [name, 'any']))

/** @throws InvalidArgumentError */
export function quotaEntries(path: Path, given: unknown): Entry[] {
  const { defaultUser, users, topics } = fieldsAt(path, given, { defaultUser: 'any', users: 'any', topics: 'any' })
  const named = (key: string, all: unknown, subject: (name: string) => QuotaSubject): Entry[] =>
    entriesAt([...path, key], all).map(([name, each]) => quotaEntry([...path, key, name], subject(name), each))
  return [
    ...(defaultUser === undefined ? [] : [quotaEntry([...path, 'defaultUser'], { defaultUser: true }, defaultUser)]),
    ...named('users', users, user => ({ user })),
    ...named('topics', topics, topic => ({ topic }))
  ]
}

function quotaEntry(path: Path, subject: QuotaSubject, given: unknown): Entry {
  checkAt(path, () => encodeSubject(subject))
  if (isAbsent(path, given)) return { path, isAbsent: true, plan: survey => planDeletion(survey, subject) }
  const declared = Object.entries(fieldsAt(path, given, FIELDS))
  const wanted = Object.fromEntries(declared.map(([name, value]) => [name, value === Infinity ? 'unlimited' : value]))
  for (const [name, value] of Object.entries(wanted)) {
    if (value !== 'unlimited') checkType([...path, name], value, name === 'whenFull' ? 'text' : 'number?')
    checkAt([...path, name], () => encodeSettings(subject, settingsOf({ [name]: value })))
  }
  return { path, isAbsent: false, plan: survey => plan(survey, path, subject, wanted) }
}

function settingsOf(fields: Fields): QuotaSettings {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [name, value === 'unlimited' ? Infinity : value])
  )
}

function fieldsOf({ subject: _subject, brokers: _brokers, ...limits }: Quota): Fields {
  return Object.fromEntries(
    Object.entries(limits).map(([name, value]) => [name, value === Infinity ? 'unlimited' : value])
  )
}

function quotas(survey: Survey): Promise<Quota[]> {
  return survey.list('quotas', async () =>
    survey.admin.quotas.list({ brokers: await survey.masters(), signal: survey.where.signal })
  )
}

async function versionsOf(survey: Survey, subject: QuotaSubject): Promise<Quota[]> {
  return (await quotas(survey)).filter(quota => isDeepStrictEqual(quota.subject, subject))
}

async function plan(survey: Survey, path: Path, subject: QuotaSubject, wanted: Fields): Promise<Step[]> {
  const versions = await versionsOf(survey, subject)
  const isEverywhere = versions.flatMap(({ brokers }) => brokers).length === (await survey.masters()).length
  const outdated = [...versions.map(fieldsOf), ...(isEverywhere ? [] : [{}])].filter(
    present => differences(present, wanted).length > 0
  )
  if (outdated.length === 0) return []
  const results = outdated.map((present): QuotaDeclaration => ({ ...present, ...wanted }))
  if ('whenFull' in wanted && results.some(({ maxBytes }) => typeof maxBytes !== 'number'))
    throw mistake([...path, 'whenFull'], 'it needs a topic with maxBytes')
  const settings = differences(outdated[0]!, wanted)
  const isResized = settings.some(({ name }) => name === 'maxBytes' || name === 'whenFull')
  const loss = 'topic' in subject && isResized ? await lossBy(survey, subject.topic, results) : undefined
  const action = versions.length === 0 ? 'create' : 'update'
  const change = {
    action,
    kind: 'quota',
    name: quotaSubject(subject),
    settings,
    ...(loss !== undefined && { loss })
  } as const
  return [{ change, run: () => survey.admin.quotas.set(subject, settingsOf(wanted), survey.where) }]
}

async function lossBy(
  survey: Survey,
  topic: string,
  results: readonly QuotaDeclaration[]
): Promise<string | undefined> {
  const sizes = results.flatMap(({ whenFull, maxBytes }) =>
    whenFull === 'dropOldest' && typeof maxBytes === 'number' ? [maxBytes] : []
  )
  if (sizes.length === 0) return undefined
  const { brokers = [] } = (await unlessNotFound(survey.admin.topics.storage(topic, survey.where))) ?? {}
  const excess = brokers.reduce((sum, { bytes }) => sum + Math.max(0, bytes - Math.min(...sizes)), 0)
  return excess > 0 ? `it drops the oldest ${size(excess)} of messages` : undefined
}

async function planDeletion(survey: Survey, subject: QuotaSubject): Promise<Step[]> {
  if ((await versionsOf(survey, subject)).length === 0) return []
  const loss = 'its limits no longer apply'
  const run = (): Promise<unknown> => survey.admin.quotas.delete(subject, survey.where)
  return [{ change: { action: 'delete', kind: 'quota', name: quotaSubject(subject), settings: [], loss }, run }]
}

const describeQuota = (quota: Quota): QuotaDeclaration => withoutDefaults(fieldsOf(quota), { whenFull: 'refuse' })

/** If brokers disagree about a quota, the version that is listed last is described. */
export async function describeQuotas(survey: Survey): Promise<QuotaDeclarations> {
  const all = await orIfUnsupported(quotas(survey), async () => [])
  const named = (key: 'user' | 'topic'): Fields =>
    Object.fromEntries(
      all.flatMap(quota => (key in quota.subject ? [[Object.values(quota.subject)[0], describeQuota(quota)]] : []))
    )
  const defaultUser = all
    .filter(({ subject }) => 'defaultUser' in subject)
    .map(describeQuota)
    .at(-1)
  return withoutDefaults({ defaultUser, users: named('user'), topics: named('topic') }, { users: {}, topics: {} })
}
