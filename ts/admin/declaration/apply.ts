/** Brings a cluster to what a declaration says, and describes one in that form. */
import { isDeepStrictEqual } from 'node:util'
import { RocketMQError, hasCause } from '../../errors.js'
import type { AccessChange } from '../cluster-state/access.js'
import { AbsentBrokerError, inPart } from '../requests/roster.js'
import { whileMasterMoves } from '../requests/moving-master.js'
import { describeGroups, groupEntry } from './groups.js'
import { type Path, located, mistake } from './paths.js'
import { placeholderWarnings } from './placeholders.js'
import { describeQuotas, quotaEntries } from './quotas.js'
import { onlyReproducible } from './reproducible.js'
import { describeSchedules, scheduleEntry } from './schedules.js'
import { type AdminParts, type Entry, type Step, Survey, mapInTurns, withoutDefaults } from './section.js'
import { describeSettings, settingEntry } from './settings.js'
import { SECRETS_ENV, type SecretScope } from './secrets.js'
import { entriesAt, fieldsAt } from './shape.js'
import { describeTopics, topicEntry } from './topics.js'
import type { AnyKind, AppliedChange, ApplyOptions, Declaration, DescribeOptions } from './types.js'
import { describeUsers, userEntry } from './users.js'

const SECTIONS = {
  topics: 'any',
  groups: 'any',
  users: 'any',
  quotas: 'any',
  schedules: 'any',
  settings: 'any'
} as const
/** Bounds the retries of one entry. It is retried only if somebody else has changed it meanwhile. */
const MAX_ATTEMPTS = 10
const MASTER_WAIT_MS = 10_000

const emitWarning = (warning: string): void => process.emitWarning(warning)

/** See `Admin#apply`. */
export async function apply(
  admin: AdminParts,
  declaration: Declaration,
  options: ApplyOptions<AnyKind> & { readonly [SECRETS_ENV]?: SecretScope['env'] }
): Promise<AppliedChange<AnyKind>[]> {
  const secrets = { directory: options.directory ?? '.', env: options[SECRETS_ENV] ?? process.env }
  const entries = readEntries(declaration, secrets, admin.caller())
  const { onWarning = emitWarning } = options
  // The entries are planned again if a master moves.
  const reported = new Set<string>()
  const warn = (warning: string): void => {
    if (!reported.has(warning)) onWarning(warning)
    reported.add(warning)
  }
  placeholderWarnings(declaration).forEach(warn)
  const made = new Map<Entry, AppliedChange<AnyKind>[]>(entries.map(entry => [entry, []]))
  // Declarations are applied when a cluster starts, so its masters may not even be elected yet.
  const wait = { timeoutMs: MASTER_WAIT_MS, awaitsMissingMaster: true }
  await whileMasterMoves(wait, async isRepeat => {
    try {
      await applyEntries(admin, made, options, warn)
    } catch (error) {
      // Services apply their declaration at each start, and must be able to start while one of several masters is down.
      const mayGoOn = error instanceof AbsentBrokerError && !isRepeat && options.dryRun !== true
      if (!mayGoOn || !(await holdsOnRunning(admin, entries, options, warn))) throw error
      warn(`the running brokers are as declared, but ${error.message}`)
    }
  })
  return [...made.values()].flat()
}

/** Whether nothing is to be changed on the brokers that can be asked. */
async function holdsOnRunning(
  admin: AdminParts,
  entries: readonly Entry[],
  options: ApplyOptions<AnyKind>,
  warn: (warning: string) => void
): Promise<boolean> {
  const planned = new Map<Entry, AppliedChange<AnyKind>[]>(entries.map(entry => [entry, []]))
  await inPart(() => applyEntries(admin, planned, { ...options, dryRun: true }, warn))
  return planned.values().every(changes => changes.length === 0)
}

/** Adds the changes of each entry to its list. */
async function applyEntries(
  admin: AdminParts,
  made: ReadonlyMap<Entry, AppliedChange<AnyKind>[]>,
  { cluster, signal, dryRun, allowDeletions, force, onChange }: ApplyOptions<AnyKind>,
  warn: (warning: string) => void
): Promise<void> {
  const entries = [...made.keys()]
  const topics = new Map(
    entries.filter(({ path }) => path[0] === 'topics').map(({ path, isAbsent }) => [String(path[1]), !isAbsent])
  )
  const newSurvey = (): Survey => new Survey(admin, { cluster, signal }, topics, force === true || dryRun === true)
  const plan = async (entry: Entry, survey = newSurvey()): Promise<Step[]> => {
    const steps = await entry.plan(survey).catch((error: unknown) => Promise.reject(located(entry.path, error)))
    if (!dryRun && !allowDeletions) steps.forEach(step => refuseLoss(step.path ?? entry.path, step.change))
    return steps
  }
  const survey = newSurvey()
  await survey.masters()
  const plans = await mapInTurns(entries, async entry => ({ entry, steps: await plan(entry, survey) }))
  const warnings = await mapInTurns(entries, async entry => (await entry.warnings?.(survey)) ?? [])
  warnings.flat().forEach(warn)
  if (dryRun) return plans.forEach(({ entry, steps }) => made.get(entry)!.push(...steps.map(({ change }) => change)))

  for (const stage of inStages(plans)) {
    await mapInTurns(stage, async ({ entry, steps }) => {
      for await (const change of converge(entry.path, steps, () => plan(entry))) {
        made.get(entry)!.push(change)
        onChange?.(change)
      }
      await entry.settle?.(survey).catch((error: unknown) => Promise.reject(located(entry.path, error)))
    })
  }
}

/** Each change waits for the disk and the replicas. So topics are changed concurrently, and so are groups, of which there may be thousands. */
function inStages<T extends { readonly entry: Entry }>(plans: readonly T[]): T[][] {
  const stages: T[][] = []
  for (const plan of plans) {
    const [{ path, isAbsent }, last] = [plan.entry, stages.at(-1)?.[0]?.entry]
    const joins = last !== undefined && last.path[0] === path[0] && last.isAbsent === isAbsent
    if (joins && (path[0] === 'topics' || path[0] === 'groups')) stages.at(-1)!.push(plan)
    else stages.push([plan])
  }
  return stages
}

/**
 * The entries, in the order in which they are applied. An entry may depend on earlier sections, so deletions run in reverse order. The
 * caller's own user comes last, because it may lose its password or its permissions.
 */
function readEntries(declaration: Declaration, secrets: SecretScope, caller: string | undefined): Entry[] {
  if (declaration === null || declaration === undefined) throw mistake([], 'it is empty')
  const sections = fieldsAt([], declaration, SECTIONS)
  const named = (section: string, read: (path: Path, name: string, given: unknown) => Entry): Entry[] =>
    entriesAt([section], sections[section]).map(([name, given]) => read([section, name], name, given))
  const entries = [
    // Users come first, because clients send to a new broker as soon as it has their topic.
    ...named('users', (path, name, given) => userEntry(path, name, given, secrets)),
    ...named('settings', settingEntry),
    ...named('topics', topicEntry),
    ...named('groups', groupEntry),
    ...quotaEntries(['quotas'], sections['quotas']),
    ...named('schedules', scheduleEntry)
  ]
  const own = entries.filter(({ path }) => path[0] === 'users' && path[1] === caller)
  const others = entries.filter(entry => !own.includes(entry))
  return [
    ...others.filter(({ isAbsent }) => !isAbsent),
    ...others.filter(({ isAbsent }) => isAbsent).toReversed(),
    ...own
  ]
}

function refuseLoss(path: Path, { action, kind, name, loss }: AppliedChange<AnyKind>): void {
  if (loss !== undefined) throw mistake(path, `to ${action} ${kind} ${name} needs allowDeletions: ${loss}`)
}

/** Makes the changes of an entry. Another instance may apply the same declaration, so a refused one is planned again. */
async function* converge(
  path: Path,
  planned: readonly Step[],
  planAgain: () => Promise<Step[]>
): AsyncGenerator<AppliedChange<AnyKind>> {
  let steps = [...planned]
  for (let attempts = 1, step; (step = steps.shift()) !== undefined;) {
    const { change } = step
    let result: unknown
    try {
      result = await step.run()
    } catch (error) {
      if (!mayBeRace(error) || attempts++ === MAX_ATTEMPTS) throw located(step.path ?? path, error)
      steps = await planAgain()
      if (steps.some(next => isDeepStrictEqual(next.change, change))) throw located(step.path ?? path, error)
      continue
    }
    const { outdatedBrokers = [] } = (result ?? {}) as Partial<Exclude<AccessChange, undefined>>
    yield outdatedBrokers.length > 0 ? { ...change, outdatedBrokers } : change
  }
}

/** After any other error a change may be visible and still not last, such as one that the replicas have not confirmed. */
function mayBeRace(error: unknown): boolean {
  if (hasCause(error, 'attributeConflict')) return true
  return error instanceof RocketMQError && error.reason !== undefined
}

/** See `Admin#describe`. */
export async function describe(admin: AdminParts, options: DescribeOptions): Promise<Declaration> {
  const { cluster, signal, onWarning = emitWarning } = options
  const survey = new Survey(admin, { cluster, signal })
  await survey.masters()
  const sections = {
    topics: await describeTopics(survey),
    groups: await describeGroups(survey),
    users: await describeUsers(survey),
    quotas: await describeQuotas(survey),
    schedules: await describeSchedules(survey),
    settings: await describeSettings(survey)
  }
  const reproducible = await onlyReproducible(survey, sections, onWarning)
  return withoutDefaults(reproducible, { topics: {}, groups: {}, users: {}, quotas: {}, schedules: {}, settings: {} })
}
