/** The messages per second that are sent to a cluster, and that a group finishes. */
import type { Admin } from '../admin/admin.js'
import type { QueueLag } from '../admin/groups/lag.js'
import type { GroupSnapshot } from '../doctor/group.js'
import { deliveriesOf } from '../doctor/group.js'
import type { Progress } from '../doctor/progress.js'
import { isLite } from '../doctor/progress.js'
import { isError } from '../realm.js'
import { MASTER_ID } from '../route/topic-route-data.js'

/** Members report their rates over this time, so the rate of sends has it too. */
const WINDOW_MS = 60_000

/**
 * What a group has handled successfully. The broker's rate is that of fetches, by which a slow group seems to keep up.
 *
 * @param before an earlier sample, for members that count nothing themselves: those of gRPC and of lite topics
 */
export function finishedRate(group: string, snapshot: GroupSnapshot, before: Progress | undefined): number {
  const { progress, infos } = snapshot
  // A reset moves offsets too.
  if (infos.length === 0 && !isLite(progress)) return 0
  const counts = infos.length > 0 && infos.every(({ info }) => !isError(info) && Object.keys(info.status).length > 0)
  if (counts) return deliveriesOf(group, infos).okTps
  return before === undefined ? 0 : committedSince(before, progress) / ((progress.atMs - before.atMs) / 1_000)
}

/** The messages that the offsets have passed, without those that the filter has skipped. */
function committedSince(before: Progress, now: Progress): number {
  const earlier = new Map(before.queues.map(each => [each.queue.key, done(each)]))
  return now.queues.reduce((sum, each) => sum + Math.max(0, done(each) - (earlier.get(each.queue.key) ?? Infinity)), 0)
}

function done({ consumerOffset, skipped }: QueueLag): number {
  return consumerOffset.sub(skipped ?? 0).toNumber()
}

/** The rate of sends to the topics of users, from the totals of the masters. */
export class SendRate {
  readonly #admin: Admin
  /** What each step between two samples has added, the oldest first. */
  readonly #steps: { readonly endMs: number; readonly spanMs: number; readonly sent: number }[] = []
  /** By address, because a new master has its own total. */
  #last: { readonly atMs: number; readonly totals: ReadonlyMap<string, number> } | undefined

  constructor(admin: Admin) {
    this.#admin = admin
  }

  /** Takes a sample. Resolves with undefined for the first one, and rejects if a master does not respond. */
  async next(signal: AbortSignal): Promise<number | undefined> {
    const masters = (await this.#admin.brokers.list({ signal })).flatMap(each => each.brokerAddrs.get(MASTER_ID) ?? [])
    const read = async (address: string): Promise<[string, number]> => {
      const runtime = await this.#admin.requests.runtimeOf(address, { signal })
      // Apache's broker does not tell the retries apart.
      return [address, Number(runtime.msgPutTotalTodayNow ?? 0) - Number(runtime.failurePutTotal ?? 0)]
    }
    const now = { totals: new Map(await Promise.all(masters.map(read))), atMs: performance.now() }
    const last = this.#last
    this.#last = now
    if (last === undefined) return undefined
    let sent = 0
    // A total that has fallen is that of a broker that has restarted.
    for (const [address, total] of now.totals) sent += Math.max(0, total - (last.totals.get(address) ?? total))
    this.#steps.push({ endMs: now.atMs, spanMs: now.atMs - last.atMs, sent })
    while (now.atMs - this.#steps[0]!.endMs >= WINDOW_MS) this.#steps.shift()
    const sum = (name: 'sent' | 'spanMs'): number => this.#steps.reduce((all, step) => all + step[name], 0)
    return sum('sent') / (sum('spanMs') / 1_000)
  }
}
