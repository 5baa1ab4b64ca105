/** What the sections of a declaration have in common. */
import { isDeepStrictEqual } from 'node:util'
import { RocketMQError } from '../../errors.js'
import type { AccessAdmin, AccessChange } from '../cluster-state/access.js'
import type { BrokerAdmin } from '../servers/brokers.js'
import type { ClusterAdmin } from '../cluster-state/cluster.js'
import type { GroupAdmin } from '../groups/groups.js'
import type { QuotaAdmin } from '../cluster-state/quotas.js'
import type { AdminRequests, BrokerAt, BrokerChoice } from '../requests/requests.js'
import type { ScheduleAdmin } from '../schedules/schedules.js'
import type { TopicAdmin } from '../topics/topics.js'
import { type Path, mistake } from './paths.js'
import type { Fields } from './shape.js'
import type { AnyKind, AppliedChange, ChangedSetting } from './types.js'

const REQUESTS_AT_ONCE = 16

/** The calls that a declaration is applied with. */
export interface AdminParts {
  readonly requests: AdminRequests
  readonly brokers: BrokerAdmin
  readonly cluster: ClusterAdmin
  readonly topics: TopicAdmin
  readonly groups: GroupAdmin
  readonly access: AccessAdmin
  readonly quotas: QuotaAdmin
  readonly schedules: ScheduleAdmin
  /** The user that signs the requests. */
  caller(): string | undefined
}

/** A cached view of the cluster, which the entries share. */
export class Survey {
  readonly #lists = new Map<string, Promise<unknown>>()

  /**
   * @param declaredTopics whether each will exist
   * @param mayMoveKeys whether queues may change while an orderly group is behind
   */
  constructor(
    readonly admin: AdminParts,
    readonly where: BrokerChoice,
    readonly declaredTopics: ReadonlyMap<string, boolean> = new Map(),
    readonly mayMoveKeys = false
  ) {}

  /** Reads a list once. */
  list<T>(name: string, read: () => Promise<T>): Promise<T> {
    if (!this.#lists.has(name)) this.#lists.set(name, read())
    return this.#lists.get(name) as Promise<T>
  }

  /** The cluster's masters, or those with these names. */
  async brokers(names?: readonly string[]): Promise<BrokerAt[]> {
    const all = await this.list('masters', () => this.admin.requests.chosen(this.where, 'shared'))
    return all.filter(({ brokerName }) => names?.includes(brokerName) ?? true)
  }

  /** Their sorted names. */
  async masters(): Promise<string[]> {
    return (await this.brokers()).map(({ brokerName }) => brokerName).toSorted()
  }

  /** A survey for each set of masters that share their users. */
  sets(): Promise<Survey[]> {
    return this.list('sets', async () => {
      const [sets, { requests }] = [new Map<string, string[]>(), this.admin]
      const masters = await this.brokers()
      if (masters.length === 1) return [this]
      for (const { brokerName, address } of masters) {
        const { stateKeeper, replicaGroups } = await requests.runtimeOf(address, this.where)
        const keeper = stateKeeper ?? replicaGroups?.split(';')[0] ?? brokerName
        sets.set(keeper, [...(sets.get(keeper) ?? []), brokerName])
      }
      return [...sets].map(set => new Survey(this.admin, { ...this.where, brokers: keeperFirst(...set) }))
    })
  }

  /** A misspelt topic would be created by its first use. @throws InvalidArgumentError */
  async requireTopic(path: Path, topic: string): Promise<void> {
    const exists =
      this.declaredTopics.get(topic) ?? (await unlessNotFound(this.admin.topics.wholeRoute(topic, this.where)))
    if (!exists) throw mistake(path, `topic ${topic} will not exist; declare it under topics`)
  }
}

/** Users are read from the first master, and an additional node set may have its own version of one. */
function keeperFirst(keeper: string, names: readonly string[]): string[] {
  return names.toSorted((a, b) => Number(b === keeper) - Number(a === keeper))
}

/** A change, and the call that makes it. */
export interface Step {
  readonly change: AppliedChange<AnyKind>
  /** If it is more exact than the entry's. */
  readonly path?: Path
  run(): Promise<AccessChange | unknown>
}

/** A declared topic, group, user, quota, schedule or setting that has been checked. */
export interface Entry {
  readonly path: Path
  readonly isAbsent: boolean
  /** What has to change, in order. */
  plan(survey: Survey): Promise<Step[]>
  /** What it declares, and no change can bring about. */
  warnings?(survey: Survey): Promise<string[]>
  /** Waits until clients can use it. Another instance may have created it a moment ago. */
  settle?(survey: Survey): Promise<void>
}

/** The `wanted` settings that differ from the `present` ones. `null` wants none. */
export function differences(present: Fields, wanted: Fields): ChangedSetting[] {
  const all = Object.entries(wanted).map(([name, to]) => ({ name, from: present[name], to: to ?? undefined }))
  return all.filter(({ from, to }) => !isDeepStrictEqual(from, to))
}

/** The fields that have a value other than their default. */
export function withoutDefaults(fields: object, defaults: Fields): Fields {
  const entries = Object.entries(fields)
  return Object.fromEntries(
    entries.filter(([name, value]) => value !== undefined && !isDeepStrictEqual(value, defaults[name]))
  )
}

export async function unlessNotFound<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request
  } catch (error) {
    if (error instanceof RocketMQError && error.reason === 'notFound') return undefined
    throw error
  }
}

/**
 * As `Promise.all` over `map`, with few requests in flight. After a failure it waits for the requests in flight, and rejects with the error
 * of the first item that failed.
 */
export async function mapInTurns<T, R>(items: readonly T[], map: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = []
  for (let start = 0; start < items.length; start += REQUESTS_AT_ONCE) {
    for (const result of await Promise.allSettled(items.slice(start, start + REQUESTS_AT_ONCE).map(map))) {
      if (result.status === 'rejected') throw result.reason
      results.push(result.value)
    }
  }
  return results
}
