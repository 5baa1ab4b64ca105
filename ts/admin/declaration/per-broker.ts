/** Topics and groups exist on each broker by themselves, so a change may concern only some brokers. */
import { isDeepStrictEqual } from 'node:util'
import { compareText } from '../../message/message-queue.js'
import type { BrokerAt } from '../requests/requests.js'
import { type Path, mistake } from './paths.js'
import { type Step, type Survey, differences, unlessNotFound } from './section.js'
import type { Fields } from './shape.js'
import type { ChangedSetting } from './types.js'

/** The settings of a topic or group by broker, without the brokers that lack it. */
export type SettingsByBroker = ReadonlyMap<string, Fields>

/** A declared topic or group, and the calls for it. */
export interface PerBrokerEntry {
  readonly kind: 'topic' | 'group'
  readonly name: string
  readonly path: Path
  readonly wanted: Fields
  readonly brokers: readonly string[] | undefined
  create(settings: Fields, brokers: readonly string[]): Promise<void>
  update(settings: Fields, brokers: readonly string[]): Promise<void>
  /** Before a change. @param result the settings that a broker would have @throws InvalidArgumentError */
  check(result: Fields, changed: readonly ChangedSetting[], exists: boolean): Promise<void>
  lossBy?(changed: readonly ChangedSetting[], brokers: readonly string[]): Promise<string | undefined>
  wideningBy?(changed: readonly ChangedSetting[]): string | undefined
}

/** Updates it where it differs, and creates it where it is missing. */
export async function planPerBroker(survey: Survey, entry: PerBrokerEntry, present: SettingsByBroker): Promise<Step[]> {
  const { kind, name, path, wanted } = entry
  const masters = await survey.masters()
  const targets = [...new Set(entry.brokers ?? masters)]
  const unknown = targets.find(broker => !masters.includes(broker))
  if (unknown !== undefined || targets.length === 0)
    throw mistake([...path, 'brokers'], `it must name some of the cluster's masters, which are ${masters.join(', ')}`)
  if (targets.length < masters.length && !name.startsWith('%'))
    await checkSeparate(survey, [...path, 'brokers'], targets)
  const only = (brokers: string[]): { brokers?: string[] } => (brokers.length < masters.length ? { brokers } : {})

  const updates = new Map<string, { settings: ChangedSetting[]; brokers: string[] }>()
  for (const broker of targets.filter(each => present.has(each))) {
    const settings = differences(present.get(broker)!, wanted)
    const key = JSON.stringify(settings)
    if (settings.length > 0) updates.set(key, { settings, brokers: [...(updates.get(key)?.brokers ?? []), broker] })
  }
  const steps: Step[] = []
  for (const { settings, brokers } of updates.values()) {
    await entry.check({ ...present.get(brokers[0]!), ...wanted }, settings, true)
    const loss = await entry.lossBy?.(settings, brokers)
    const widens = entry.wideningBy?.(settings)
    const marks = { ...(loss !== undefined && { loss }), ...(widens !== undefined && { widens }) }
    steps.push({
      change: { action: 'update', kind, name, settings, ...only(brokers), ...marks },
      run: () => entry.update(Object.fromEntries(settings.map(each => [each.name, each.to ?? null])), brokers)
    })
  }
  const missing = targets.filter(broker => !present.has(broker))
  if (missing.length > 0) {
    // A further broker gets the settings that the declaration leaves open from one that has them.
    const [model] = present.values()
    const initial = Object.entries({ ...model, ...wanted }).filter(([, value]) => value !== null)
    await entry.check(Object.fromEntries(initial), differences({}, wanted), false)
    steps.push({
      change: { action: 'create', kind, name, settings: differences({}, wanted), ...only(missing) },
      run: () => entry.create(Object.fromEntries(initial), missing)
    })
  }
  return steps
}

/** The replica groups of a node copy each other's topics and groups, except retries and dead letters. */
async function checkSeparate(survey: Survey, path: Path, targets: readonly string[]): Promise<void> {
  for (const broker of await survey.brokers(targets)) {
    const sharing = await survey.list(broker.address, () => groupsBeside(survey, broker))
    if (sharing.some(other => !targets.includes(other)))
      throw mistake(
        path,
        `the replica groups ${sharing.join(', ')} share their topics and groups, so name all or none of them`
      )
  }
}

/**
 * A broker's own topic has them in its route, which unlike the broker's runtime information needs no permission on the
 * cluster.
 */
async function groupsBeside({ admin, where }: Survey, { brokerName, address }: BrokerAt): Promise<readonly string[]> {
  const route = await unlessNotFound(admin.requests.route(brokerName, where))
  if (route === undefined) return admin.requests.replicaGroupsOf(address, where)
  return route.replicaGroups?.get(brokerName) ?? []
}

/** Groups the settings of each master by name, in the order of the names. */
export async function readPerBroker(
  survey: Survey,
  read: (broker: string) => AsyncIterable<readonly [name: string, settings: Fields]>
): Promise<Map<string, SettingsByBroker>> {
  const all = new Map<string, Map<string, Fields>>()
  for (const broker of await survey.masters()) {
    for await (const [name, settings] of read(broker))
      all.set(name, (all.get(name) ?? new Map<string, Fields>()).set(broker, settings))
  }
  return new Map([...all].toSorted(([a], [b]) => compareText(a, b)))
}

/** The settings on which its brokers agree, so that applying them changes nothing, and the brokers unless it is on all. */
export function describePerBroker(byBroker: SettingsByBroker, masters: readonly string[]): Fields {
  const [first, ...others] = byBroker.values()
  const common = Object.entries(first!).filter(([name, value]) =>
    others.every(other => isDeepStrictEqual(other[name], value))
  )
  return { ...Object.fromEntries(common), ...(byBroker.size < masters.length && { brokers: [...byBroker.keys()] }) }
}
