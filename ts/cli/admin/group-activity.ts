/** What `groups` shows beyond a group's settings: the attempts of its members, and what its filter has skipped. */
import type { Admin } from '../../admin/admin.js'
import type { GroupMembers } from '../../admin/groups/group-members.js'
import type { GroupConfig } from '../../admin/groups/group-settings.js'
import { attemptsOf } from '../../admin/groups/member-attempts.js'
import { grouped } from '../../format.js'

/** The list of groups asks this many members of each. They differ only during a deployment. */
const LISTED_MEMBERS = 4
/** A member whose event loop is blocked must not hold up the command. */
const MEMBER_TIMEOUT_MS = 2_000

/** The deliveries of a message that keeps failing, including the first. */
export interface Attempts {
  /** Null if there is no limit. */
  readonly count: number | null
  /** Whether the consumer's options decide, or the group's `retryMaxTimes`. */
  readonly setBy: 'consumer' | 'group'
}

/** Figures that could not be read are absent. */
export interface GroupActivity {
  /** The different ones among its members, or that of its setting without members. Empty if none responds. */
  readonly attempts?: readonly Attempts[]
  readonly skipped?: number
}

/** The attempts of each member that responds, by client id. */
export async function readAttempts(
  admin: Admin,
  config: GroupConfig,
  members: GroupMembers
): Promise<Map<string, Attempts>> {
  const found = new Map<string, Attempts>()
  const ask = async ({ clientId }: { readonly clientId: string }): Promise<void> => {
    const signal = AbortSignal.timeout(MEMBER_TIMEOUT_MS)
    const info = await orUnknown(admin.clients.consumer(config.group, clientId, { signal }))
    if (info !== undefined) found.set(clientId, attemptsWith(attemptsOf(members, info.properties), config))
  }
  await Promise.all(members.connections.map(ask))
  return found
}

export async function readActivity(admin: Admin, config: GroupConfig): Promise<GroupActivity> {
  const [members, lag] = await Promise.all([
    orUnknown(admin.groups.members(config.group)),
    orUnknown(admin.groups.lag(config.group))
  ])
  const skipped = lag && { skipped: lag.skipped?.toNumber() ?? 0 }
  if (members === undefined) return { attempts: [attemptsWith(undefined, config)], ...skipped }
  const asked = { ...members, connections: members.connections.slice(0, LISTED_MEMBERS) }
  const all = [...(await readAttempts(admin, config, asked)).values()]
  const different = [...new Map(all.map(each => [`${each.count} ${each.setBy}`, each])).values()]
  return { attempts: different, ...skipped }
}

/** `5`, or `17 (group)` if the group's setting decides. */
export function attemptsText(attempts: Attempts | undefined): string {
  if (attempts === undefined) return '?'
  const count = attempts.count === null ? 'unlimited' : grouped(attempts.count)
  return attempts.setBy === 'group' ? `${count} (group)` : count
}

function attemptsWith(own: number | undefined, { retryMaxTimes }: GroupConfig): Attempts {
  if (own === undefined) return { count: retryMaxTimes + 1, setBy: 'group' }
  return { count: own === Infinity ? null : own, setBy: 'consumer' }
}

/** These figures need further permissions and responsive members. Without them the table shows `?`. */
function orUnknown<T>(request: Promise<T>): Promise<T | undefined> {
  return request.catch(() => undefined)
}
