import { setTimeout as pause } from 'node:timers/promises'
import type { Admin } from '../admin/admin.js'
import type { GroupLag } from '../admin/lag.js'
import { expiredOf, isUnknownGroup, oldestAgeOf } from '../admin/lag-figures.js'
import { TimeoutError, toError } from '../errors.js'
import { LagHistory } from './lag-history.js'
import type { GroupState } from './types.js'

const PERIOD_MS = 10_000
/** For many groups a look takes long: it rests four times as long then. */
const REST_FACTOR = 4
/**
 * Groups that are asked for at once. A broker can tell of all in one answer, but of 1,000 groups that is too much for the time that a request may
 * take, and holds up this process while it is read.
 */
const GROUPS_AT_ONCE = 10

/** Looks at the lag of all groups again and again. */
export class LagWatch {
  readonly history = new LagHistory()
  /** The last sample, by group. A group whose lag could not be read has no entry. */
  readonly groups = new Map<string, GroupState>()
  /** The groups when they could last be listed. */
  names: readonly string[] = []
  /** Why the last look failed, if it did. */
  error: string | undefined
  readonly #admin: Admin
  readonly #stop = new AbortController()
  readonly #ended: Promise<void>

  constructor(admin: Admin) {
    this.#admin = admin
    this.#ended = this.#run(this.#stop.signal)
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await this.#ended
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const start = performance.now()
      const sampled = new Map<string, number>()
      try {
        this.error = await this.#sample(sampled, signal)
      } catch (error) {
        this.error = toError(error).message
      }
      for (const group of this.groups.keys()) if (!sampled.has(group)) this.groups.delete(group)
      this.history.add(Date.now(), sampled)
      const took = performance.now() - start
      await pause(Math.max(PERIOD_MS - took, took * REST_FACTOR), undefined, { signal }).catch(() => undefined)
    }
  }

  /** Fills `lags`, and returns why a group is missing from it. */
  async #sample(lags: Map<string, number>, signal: AbortSignal): Promise<string | undefined> {
    const names = await this.#admin.groups.list({ signal })
    this.names = names
    let failure: string | undefined
    for (let at = 0; at < names.length; at += GROUPS_AT_ONCE) {
      const asked = names.slice(at, at + GROUPS_AT_ONCE).map(async group => {
        try {
          const state = stateOf(await this.#admin.groups.lag(group, { signal }))
          this.groups.set(group, state)
          lags.set(group, state.lag ?? NaN)
        } catch (error) {
          // A broker that hangs would cost a timeout for every group.
          if (error instanceof TimeoutError || signal.aborted) throw error
          // A group may be deleted meanwhile.
          if (!isUnknownGroup(error)) failure ??= toError(error).message
        }
      })
      await Promise.all(asked)
    }
    return failure
  }
}

/** The parts that the page shows. */
export function stateOf({ queues, lag, consumeTps, broadcasting }: GroupLag): GroupState {
  if (broadcasting) return { lag: null, consumeTps, behindMs: null, expired: 0 }
  return { lag: lag.toNumber(), consumeTps, behindMs: oldestAgeOf(queues) ?? null, expired: expiredOf(queues) }
}
