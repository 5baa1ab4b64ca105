import { setTimeout as pause } from 'node:timers/promises'
import type { Admin } from '../admin/admin.js'
import type { GroupLag } from '../admin/groups/lag.js'
import { expiredOf, oldestAgeOf } from '../admin/groups/lag-figures.js'
import { unlessRefused } from '../admin/requests/requests.js'
import { isNativeBroker } from '../admin/servers/runtime-info.js'
import { inPart } from '../admin/requests/roster.js'
import { examineCluster } from '../doctor/cluster.js'
import { problemsOf, unexamined } from '../doctor/finding.js'
import type { GroupSnapshot, SilentClients } from '../doctor/group.js'
import { deliveriesOf, readGroup } from '../doctor/group.js'
import type { Progress } from '../doctor/progress.js'
import { isLite } from '../doctor/progress.js'
import { groupProblems, inBatches, visitGroups } from '../doctor/survey.js'
import { examineTopic } from '../doctor/topic.js'
import { toError } from '../errors.js'
import { isError } from '../realm.js'
import { History } from './history.js'
import { SendRate, finishedRate } from './rates.js'
import type { GroupHealth, GroupState, Problem } from './types.js'

const PERIOD_MS = 10_000
/** A slow round is followed by a pause of this many times its duration. */
const PAUSE_FACTOR = 4
/** Lag is compared with the sample this many rounds ago, so that periodic commits do not look like growth. */
const TREND_SAMPLES = 3

/** The last sample of a group. */
export interface GroupSample {
  readonly state: GroupState
  readonly health: GroupHealth
  readonly problems: readonly Problem[]
  /** Its recent progress, oldest first. */
  readonly trend: readonly Progress[]
}

/** Periodically runs the checks of `doctor` on the cluster and on every group, and records lag. */
export class Monitor {
  /** The lag of each group. */
  readonly history = new History()
  /** The rates `sent` and `finished` of the whole cluster. */
  readonly traffic = new History()
  /** A group that could not be read in the last round has no entry. */
  readonly groups = new Map<string, GroupSample>()
  /** The groups when they could last be listed. */
  names: readonly string[] = []
  /** The findings about servers and topics. */
  cluster: readonly Problem[] = []
  /** Why groups are missing from the last round. */
  error: string | undefined
  /** The brokers that the figures of the last round lack. */
  absent: readonly string[] = []
  /** Whether the brokers count what filters skip. Apache's do not. */
  countsSkipped = false
  /** When the last round ended; undefined during the first one. */
  checkedAt: number | undefined
  readonly #admin: Admin
  readonly #sendRate: SendRate
  readonly #silent: SilentClients = new Map()
  readonly #stop = new AbortController()
  readonly #stopped: Promise<void>
  #wake = new AbortController()

  constructor(admin: Admin) {
    this.#admin = admin
    this.#sendRate = new SendRate(admin)
    this.#stopped = this.#run(this.#stop.signal)
  }

  /** Starts the next round without the pause, because something was changed. */
  refresh(): void {
    this.#wake.abort()
  }

  /** Resolves when the round in progress has ended. Shutting down the admin client ends it early. */
  stop(): Promise<void> {
    this.#stop.abort()
    this.#wake.abort()
    return this.#stopped
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#wake = new AbortController()
      this.#silent.clear()
      const start = performance.now()
      // The checks report a broker that does not respond, and the chart has a gap then.
      const sent = this.#sendRate.next(signal).catch(() => undefined)
      const [, { result: lags, absent }] = await Promise.all([
        this.#checkCluster(),
        inPart(() => this.#checkGroups(signal))
      ])
      this.absent = absent
      // A chart has a gap rather than a partial total, which would look like progress.
      this.history.add(Date.now(), absent.length === 0 ? lags : new Map(lags.keys().map(group => [group, NaN])))
      this.#recordTraffic(absent.length === 0 ? await sent : undefined)
      this.checkedAt = Date.now()
      const took = performance.now() - start
      const pauseMs = Math.max(PERIOD_MS - took, took * PAUSE_FACTOR)
      await pause(pauseMs, undefined, { signal: this.#wake.signal }).catch(() => undefined)
    }
  }

  #recordTraffic(sent: number | undefined): void {
    const finished = [...this.groups.values()].reduce((sum, { state }) => sum + state.consumeTps, 0)
    const rates = { sent: sent ?? NaN, finished: this.error === undefined && this.absent.length === 0 ? finished : NaN }
    this.traffic.add(Date.now(), new Map(Object.entries(rates)))
  }

  async #checkCluster(): Promise<void> {
    const findings: Problem[] = []
    try {
      const { hasBrokers } = await examineCluster(this.#admin, found => findings.push(...found))
      if (hasBrokers) findings.push(...(await this.#checkTopics()))
    } catch (error) {
      findings.push(...unexamined('the cluster')(toError(error)))
    }
    this.cluster = findings
  }

  /** Checks the topics that groups consume. All topics of a large cluster would take too many requests. */
  async #checkTopics(): Promise<Problem[]> {
    const queues = [...this.groups.values()].flatMap(({ trend }) => trend.at(-1)!.queues)
    const topics = [...new Set(queues.map(({ queue }) => queue.topic))].filter(topic => !topic.startsWith('%'))
    const problems: Problem[] = []
    await inBatches(topics, async topic => {
      for (const finding of problemsOf(await examineTopic(this.#admin, topic))) problems.push({ ...finding, topic })
    })
    return problems
  }

  /** @returns the lag of each group */
  async #checkGroups(signal: AbortSignal): Promise<Map<string, number>> {
    const lags = new Map<string, number>()
    let failure: string | undefined
    try {
      this.names = await this.#admin.groups.list({ signal })
      const { requests } = this.#admin
      const brokers = await requests.chosenForListing({ signal })
      const runtimes = await Promise.all(
        brokers.map(({ address }) => unlessRefused(requests.runtimeOf(address, { signal })))
      )
      this.countsSkipped = runtimes.every(runtime => runtime !== undefined && isNativeBroker(runtime))
      const visit = async (group: string, disabledAt: readonly string[]): Promise<void> => {
        const sample = await this.#sample(group, disabledAt, signal)
        this.groups.set(group, sample)
        lags.set(group, sample.state.lag ?? NaN)
      }
      failure = (await visitGroups(this.#admin, this.names, visit, { signal }))?.message
    } catch (error) {
      failure = toError(error).message
    }
    this.error = failure
    for (const group of this.groups.keys()) if (!lags.has(group)) this.groups.delete(group)
    return lags
  }

  async #sample(group: string, disabledAt: readonly string[], signal: AbortSignal): Promise<GroupSample> {
    const snapshot = await readGroup(this.#admin, group, undefined, { signal, silent: this.#silent })
    const trend = this.groups.get(group)?.trend ?? []
    const before = trend.length === TREND_SAMPLES ? trend[0] : undefined
    const findings = await groupProblems(this.#admin, group, snapshot, { before, disabledAt })
    const problems = findings.map(finding => ({ ...finding, group }))
    return {
      state: stateOf(snapshot.progress.reported, finishedRate(group, snapshot, trend[0]), this.countsSkipped),
      health: healthOf(group, snapshot, problems),
      problems,
      trend: [...trend, snapshot.progress].slice(-TREND_SAMPLES)
    }
  }
}

function healthOf(group: string, { progress, infos }: GroupSnapshot, problems: readonly Problem[]): GroupHealth {
  const worst = problems.some(({ level }) => level === 'fault') ? 'fault' : 'warning'
  return {
    level: problems.length > 0 ? worst : 'ok',
    members: infos.length === 0 && isLite(progress) ? null : infos.length,
    failedTps: deliveriesOf(group, infos).failedTps,
    deadLetters: isError(progress.deadLetters) ? null : progress.deadLetters
  }
}

/** The lag figures that the page shows. */
export function stateOf(
  { queues, lag, inflight, skipped, broadcasting }: GroupLag,
  finishedTps: number,
  countsSkipped = false
): GroupState {
  const figures = { consumeTps: finishedTps, skipped: skipped?.toNumber() ?? (countsSkipped ? 0 : null) }
  if (broadcasting) return { lag: null, inflight: null, behindMs: null, expired: 0, ...figures }
  return {
    lag: lag.toNumber(),
    inflight: queues.some(({ inflightUnknown }) => inflightUnknown) ? null : inflight.toNumber(),
    behindMs: oldestAgeOf(queues) ?? null,
    expired: expiredOf(queues),
    ...figures
  }
}
