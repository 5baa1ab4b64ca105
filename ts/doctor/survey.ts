/** The check of all groups, which the console repeats and `doctor` runs once. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Admin } from '../admin/admin.js'
import { isUnknownGroup } from '../admin/groups/lag-figures.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { addressOf } from '../admin/servers/broker-address.js'
import { TimeoutError, toError } from '../errors.js'
import { counted } from '../format.js'
import { isOnlooker } from '../message/topics.js'
import type { Finding } from './finding.js'
import { ok, problemsOf } from './finding.js'
import type { GroupContext, GroupSnapshot, SilentClients } from './group.js'
import { judgeGroup, readGroup } from './group.js'
import type { Progress } from './progress.js'
import { isLite, lossFindings, mayBeStuck } from './progress.js'

/**
 * Groups or topics that are examined concurrently. A broker can report all groups in one response, but for 1,000
 * groups that exceeds the request timeout, and blocks this process while it is parsed.
 */
const CONCURRENCY = 10

/** Visits a few names at a time. */
export async function inBatches(names: readonly string[], visit: (name: string) => Promise<void>): Promise<void> {
  for (let at = 0; at < names.length; at += CONCURRENCY) await Promise.all(names.slice(at, at + CONCURRENCY).map(visit))
}

/**
 * Visits each group with the brokers on which it is disabled. A group that fails does not hide the others.
 *
 * @returns the first failure
 * @throws TimeoutError, and the error of a broker that cannot list the settings of its groups
 */
export async function visitGroups(
  admin: Admin,
  groups: readonly string[],
  visit: (group: string, disabledAt: readonly string[]) => Promise<void>,
  options: AdminCallOptions = {}
): Promise<Error | undefined> {
  const disabled = await disabledGroups(admin, options)
  let failure: Error | undefined
  await inBatches(groups, async group => {
    try {
      await visit(group, disabled.get(group) ?? [])
    } catch (error) {
      // A broker that hangs would cost a timeout for every group.
      if (error instanceof TimeoutError || options.signal?.aborted === true) throw error
      // A group may be deleted meanwhile.
      if (!isUnknownGroup(error)) failure ??= toError(error)
    }
  })
  return failure
}

/** For each group with `consumeEnable=false`, the brokers where it is set. */
async function disabledGroups(admin: Admin, options: AdminCallOptions): Promise<Map<string, string[]>> {
  const disabled = new Map<string, string[]>()
  for (const broker of await admin.brokers.list(options)) {
    for await (const { group, consumeEnable } of admin.groups.configs(addressOf(broker), options)) {
      if (!consumeEnable) disabled.set(group, [...(disabled.get(group) ?? []), broker.brokerName])
    }
  }
  return disabled
}

/** The faults and warnings of a group that nobody has asked about. */
export async function groupProblems(
  admin: Admin,
  group: string,
  snapshot: GroupSnapshot,
  context: GroupContext
): Promise<Finding[]> {
  const { members, progress } = snapshot
  if (isOnlooker(group)) return []
  // Unlike a group that `doctor` is asked about, a stopped group with nothing to consume is not a problem.
  if (members === undefined && progress.lag === 0) return lossFindings(group, context.before, progress)
  return problemsOf(await judgeGroup(admin, group, snapshot, context))
}

/**
 * Checks all groups. Only a second sample tells whether a queue with an old message stands still, so it waits if there
 * is such a queue, and else not.
 *
 * @param watchMs the time between the two samples
 * @param onWatch is called with the groups that it waits for
 * @returns also why groups are missing from the findings
 */
export async function examineGroups(
  admin: Admin,
  watchMs: number,
  onWatch: (groups: readonly string[]) => void
): Promise<{ findings: Finding[]; failure: Error | undefined }> {
  const problems = new Map<string, Finding[]>()
  const watched = new Map<string, Progress>()
  const silent: SilentClients = new Map()
  const sample = async (group: string, disabledAt: readonly string[]): Promise<void> => {
    const snapshot = await readGroup(admin, group, undefined, { silent })
    const { members, progress } = snapshot
    problems.set(group, await groupProblems(admin, group, snapshot, { before: watched.get(group), disabledAt }))
    if ((members !== undefined || isLite(progress)) && mayBeStuck(progress)) watched.set(group, progress)
  }
  const sampleAll = async (): Promise<Error | undefined> => {
    const failure = await visitGroups(admin, await admin.groups.list(), sample)
    if (watched.size === 0) return failure
    const groups = [...watched.keys()]
    onWatch(groups)
    await pause(watchMs)
    return (await visitGroups(admin, groups, sample)) ?? failure
  }
  const failure = await sampleAll().catch(toError)
  const groups = [...problems.keys()].sort()
  const findings = groups.flatMap(group => problems.get(group)!)
  const healthy = groups.filter(group => problems.get(group)!.length === 0).length
  if (healthy > 0) findings.unshift(ok(`no problem in ${counted(healthy, 'consumer group')}`))
  return { findings, failure }
}
