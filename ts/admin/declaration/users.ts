/** The section `users`. */
import { isDeepStrictEqual } from 'node:util'
import { compareText } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { Policy, User } from '../cluster-state/access.js'
import { hasResponseCode, orIfUnsupported } from '../requests/requests.js'
import { type Path, mistake } from './paths.js'
import { describePolicy, planPolicies, readPolicies } from './policies.js'
import { SECRET_FORMS, type SecretScope, readSecret } from './secrets.js'
import { type Entry, type Step, type Survey, differences, withoutDefaults } from './section.js'
import { checkChoice, fieldsAt, isAbsent } from './shape.js'
import type { ChangedSetting, Declared, UserDeclaration } from './types.js'
import { wideningOfUser } from './widening.js'

const FIELDS = { password: 'any', userType: 'text', userStatus: 'text', policies: 'any' } as const
const NEW_PASSWORD: ChangedSetting = { name: 'password', from: undefined, to: undefined }

/** @throws InvalidArgumentError */
export function userEntry(path: Path, name: string, given: unknown, secrets: SecretScope): Entry {
  if (name.trim() === '') throw mistake(path, 'a user needs a name')
  if (isAbsent(path, given)) return { path, isAbsent: true, plan: inEachSet(survey => planDeletion(survey, name)) }
  const { password: source, policies: listed, ...settings } = fieldsAt(path, given, FIELDS)
  checkChoice([...path, 'userType'], settings['userType'], ['Normal', 'Super'])
  checkChoice([...path, 'userStatus'], settings['userStatus'], ['enable', 'disable'])
  const password = source === undefined ? undefined : readSecret([...path, 'password'], source, secrets)
  const policies = readPolicies([...path, 'policies'], listed)

  const planUser = async (survey: Survey): Promise<Step[]> => {
    const [{ access }, { where }, present] = [survey.admin, survey, (await users(survey)).get(name)]
    const changed = differences({ ...present }, settings)
    const widens = wideningOfUser(changed)
    const change = { kind: 'user', name, settings: changed, ...(widens !== undefined && { widens }) } as const
    if (present === undefined) {
      if (password === undefined)
        throw mistake(path, `the user does not exist, so it needs a password; ${SECRET_FORMS}`)
      const run = (): Promise<unknown> => access.createUser(name, { ...settings, password }, where)
      return [{ change: { action: 'create', ...change }, run }]
    }
    const isNew = password !== undefined && (await access.hasPassword(name, password, where)) !== true
    if (isNew) changed.push(NEW_PASSWORD)
    const run = (): Promise<unknown> => access.updateUser(name, { ...settings, ...(isNew && { password }) }, where)
    return changed.length === 0 ? [] : [{ change: { action: 'update', ...change }, run }]
  }
  const plan = async (survey: Survey): Promise<Step[]> => {
    const ofUser = await planUser(survey)
    const ofPolicies = planPolicies(survey, name, policies, (await policiesByUser(survey)).get(name) ?? [])
    // The caller's requests fail once it has another password.
    return name === survey.admin.caller() ? [...ofPolicies, ...ofUser] : [...ofUser, ...ofPolicies]
  }
  return { path, isAbsent: false, plan: inEachSet(plan) }
}

/** Separate brokers, Apache's and the sets that have yet to join each have their own users. */
function inEachSet(plan: Entry['plan']): Entry['plan'] {
  return async survey => {
    const sets = await survey.sets()
    const plans = await Promise.all(sets.map(plan))
    const changes = plans.map(steps => steps.map(({ change }) => change))
    if (changes.every(each => isDeepStrictEqual(each, changes[0]))) return sets.length === 1 ? plans[0]! : plan(survey)
    return plans.flatMap((steps, at) =>
      steps.map(step => ({ ...step, change: { ...step.change, brokers: sets[at]!.where.brokers! } }))
    )
  }
}

function users(survey: Survey): Promise<Map<string, User>> {
  return survey.list('users', async () => {
    const all = await survey.admin.access.users(survey.where)
    return new Map(all.toSorted((a, b) => compareText(a.username, b.username)).map(user => [user.username, user]))
  })
}

function policiesByUser(survey: Survey): Promise<Map<string, readonly Policy[]>> {
  return survey.list('policies', async () => {
    const all = await survey.admin.access.rules(survey.where)
    return new Map(all.map(({ subject, policies }) => [subject.replace(/^User:/, ''), policies]))
  })
}

async function planDeletion(survey: Survey, name: string): Promise<Step[]> {
  if (!(await users(survey)).has(name)) return []
  const loss = 'its clients lose their access'
  const run = (): Promise<unknown> => survey.admin.access.deleteUser(name, survey.where)
  return [{ change: { action: 'delete', kind: 'user', name, settings: [], loss }, run }]
}

const noUsers = async (): Promise<Map<string, User>> => new Map()

async function storesUsers(survey: Survey): Promise<boolean> {
  for (const { address } of await survey.brokers()) {
    if ((await survey.admin.brokers.config(address, survey.where))['authenticationMetadataProvider']) return true
  }
  return false
}

/** The users that come from the nodes' settings, and that no declaration can create or change. */
async function nodeUsers(survey: Survey): Promise<Set<string>> {
  const names = new Set<string>()
  for (const { address } of await survey.brokers()) {
    const { nodeUsers: listed = '[]' } = await survey.admin.requests.runtimeOf(address, survey.where)
    for (const name of JSON.parse(listed) as string[]) names.add(name)
  }
  return names
}

/** Without passwords and the nodes' own users. A broker without ACL 2.0 has no users. */
export async function describeUsers(survey: Survey): Promise<Declared<UserDeclaration>> {
  const all = await orIfUnsupported(users(survey), noUsers).catch(async (error: unknown) => {
    // Without a metadata provider, Apache's 5.x fails the request and gives no reason.
    if (hasResponseCode(error, ResponseCode.SYSTEM_ERROR) && !(await storesUsers(survey))) return noUsers()
    throw error
  })
  if (all.size === 0) return {}
  const byUser = await policiesByUser(survey)
  const ofNodes = await nodeUsers(survey)
  // A normal user keeps its name even if the nodes' settings have it too.
  const declarable = [...all].filter(([name, { userType }]) => userType !== 'Super' || !ofNodes.has(name))
  return Object.fromEntries(
    declarable.map(([name, { userType, userStatus }]) => {
      const settings = { userType, userStatus, policies: byUser.get(name)?.map(describePolicy) }
      return [name, withoutDefaults(settings, { userType: 'Normal', userStatus: 'enable' })]
    })
  )
}
