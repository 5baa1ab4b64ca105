/**
 * The lock of a prefix. Conditional puts are not portable, so a process puts an object with a name of its own, lists
 * the locks, and yields if another is there. Of two that do so at once, at least one sees the other.
 *
 * The holder puts its object again and again. Only the server's times decide whether a lock is stale, so the clocks of
 * the machines need not agree.
 */
import { createHash, randomBytes, randomInt } from 'node:crypto'
import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { toError } from '../../errors.js'
import type { S3Bucket, ListedObject, RequestLimits } from './bucket.js'
import { Lease, type Moment, msSince, now } from './lease.js'

const LOCKS = 'locks'
const RENEW_MS = 5_000
/** A lock of this age has missed a renewal. A server's times may have whole seconds. */
const OVERDUE_MS = RENEW_MS + 3_000
const STALE_MS = 30_000
/** It ends well before others see the lock as stale, so that requests in flight have landed by then. */
const LEASE_MS = 20_000
/** A renewal or a release that hangs is soon tried on another connection. */
const STALL_MS = 4_000
const MAX_WAIT_MS = 3 * STALE_MS
/** The pause after yielding is random, so that one of two contenders comes first the next time. */
const YIELD_MS = [300, 2_000] as const

/** One attempt to take the lock. */
interface Claim {
  readonly name: string
  readonly sent: Moment
  /** The other locks, with their ages when this one was stored. */
  readonly others: readonly (ListedObject & { readonly ageMs: number })[]
}

/** For one use. */
export class BucketLock {
  readonly #bucket: S3Bucket
  readonly #onNotice: (text: string) => void
  readonly #stop = new AbortController()
  /** The object that this process has in the bucket. */
  #name: string | undefined
  #lease: Lease | undefined
  /** What may still put the lock: first the acquisition, and then the renewals. */
  #task: Promise<unknown> = Promise.resolve()
  #released: Promise<void> | undefined

  constructor(bucket: S3Bucket, onNotice: (text: string) => void) {
    this.#bucket = bucket
    this.#onNotice = onNotice
  }

  /** Waits for the lock of a process that has died. @throws Error if another process renews its lock */
  acquire(): Promise<Lease> {
    const acquired = this.#contend()
    this.#task = acquired
    return acquired
  }

  /** Ends the lease at once. It never rejects, because a lock that stays only delays the next backup. */
  release(): Promise<void> {
    this.#released ??= this.#release()
    return this.#released
  }

  async #contend(): Promise<Lease> {
    const began = performance.now()
    const firstSeen = new Map<string, number>()
    let hasNotified = false
    for (;;) {
      const claim = await this.#claim()
      const rivals = claim.others.filter(({ ageMs }) => ageMs < STALE_MS)
      if (rivals.length === 0) return this.#hold(claim)
      await this.#withdraw()

      for (const { name, modifiedMs, ageMs } of rivals) {
        const place = this.#bucket.locate(name)
        if (!firstSeen.has(name)) firstSeen.set(name, modifiedMs)
        // A contender takes a new name each time, so only a holder's object changes.
        if (firstSeen.get(name) !== modifiedMs)
          throw new Error(`another backup is being written to ${this.#bucket.locate()}; its lock is ${place}`)
        if (performance.now() - began > MAX_WAIT_MS)
          throw new Error(`the lock ${place} does not expire; remove it if no other backup is running`)
        if (hasNotified || ageMs < OVERDUE_MS) continue
        hasNotified = true
        const seconds = Math.ceil((STALE_MS - ageMs) / 1000)
        this.#onNotice(`waiting ${seconds} s for the lock of an interrupted backup to expire: ${place}`)
      }
      await sleep(randomInt(...YIELD_MS), undefined, { signal: this.#stop.signal })
    }
  }

  async #claim(): Promise<Claim> {
    const owner = `${hostname().replaceAll(/[^\w-]/g, '-')}-${process.pid}`
    const name = `${LOCKS}/${owner}-${randomBytes(8).toString('hex')}`
    const sent = now()
    await this.#put(name, {})
    this.#name = name
    const locks = await this.#list({})
    const own = locks.find(lock => lock.name === name)
    if (own === undefined)
      throw new Error(
        `cannot lock ${this.#bucket.locate()}: the server does not list an object that it has just stored; backups need consistent listings`
      )
    const others = locks.filter(lock => lock !== own)
    return { name, sent, others: others.map(lock => ({ ...lock, ageMs: own.modifiedMs - lock.modifiedMs })) }
  }

  async #hold({ name, sent, others }: Claim): Promise<Lease> {
    for (const stale of others) await this.#bucket.remove(stale.name)
    this.#stop.signal.throwIfAborted()
    const expired = this.#lost(
      `it was not renewed for ${LEASE_MS / 1000} s, because this process was paused or the server did not respond`
    )
    this.#lease = new Lease(sent, LEASE_MS, expired)
    this.#task = this.#keepRenewing(name, this.#lease, sent)
    return this.#lease
  }

  async #keepRenewing(name: string, lease: Lease, claimed: Moment): Promise<void> {
    const limits = { lease, stallMs: STALL_MS }
    let sent = claimed
    try {
      for (;;) {
        await sleep(Math.max(RENEW_MS - msSince(sent), 0), undefined, { signal: this.#stop.signal })
        const locks = await this.#list(limits)
        if (!locks.some(lock => lock.name === name)) throw this.#lost('somebody has removed it')
        sent = now()
        await this.#put(name, limits)
        lease.extend(sent)
      }
    } catch (error) {
      // The next put or remove throws it.
      lease.end(toError(error))
    }
  }

  #lost(reason: string): Error {
    return new Error(`the backup has lost its lock of ${this.#bucket.locate()}: ${reason}; run it again`)
  }

  async #release(): Promise<void> {
    this.#lease?.end(new Error(`the lock of ${this.#bucket.locate()} has been released`))
    this.#stop.abort()
    // A failure of the acquisition goes to its caller.
    await Promise.allSettled([this.#task])
    try {
      await this.#withdraw({ stallMs: STALL_MS, attempts: 4 })
    } catch (error) {
      this.#onNotice(`warning: the next backup may wait ${STALE_MS / 1000} s for this lock: ${toError(error).message}`)
    }
  }

  async #withdraw(limits?: RequestLimits): Promise<void> {
    if (this.#name === undefined) return
    await this.#bucket.remove(this.#name, limits)
    this.#name = undefined
  }

  /** The content differs each time, so that no server takes a renewal for a repetition. */
  #put(name: string, limits: RequestLimits): Promise<void> {
    const text = Buffer.from(`${new Date().toISOString()}\n`)
    return this.#bucket.put(name, { parts: [text], sha256: createHash('sha256').update(text).digest('hex') }, limits)
  }

  async #list(limits: RequestLimits): Promise<ListedObject[]> {
    const locks: ListedObject[] = []
    for await (const lock of this.#bucket.list(LOCKS, limits)) locks.push(lock)
    return locks
  }
}
