import type { QueueLockSet } from '../../client/broker-api.js'
import type { ClientInstance } from '../../client/client-instance.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { retryTopicOf } from '../../message/topics.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import { LEASE_MS } from './queue-locks.js'
import { StandbyClaims } from './standby-claims.js'

/** How often a member shows that it still finishes a queue. Our broker waits five times as long for that. */
const RENEW_MS = 1_000

/** The queues that one request claims or releases. */
interface Batch {
  readonly action: 'claiming' | 'releasing'
  readonly queues: Map<string, MessageQueue>
  /** Never rejects. */
  readonly done: Promise<void>
  isSent: boolean
}

/** Where and under which name claims are made. */
interface Place {
  readonly address: string
  readonly as: Pick<QueueLockSet, 'consumerGroup' | 'claim'>
}

/** A member that has left the group, and may have died with a lock on Apache's broker. */
interface Departed {
  readonly untilMs: number
  /** The keys of the queues that were unlocked in its name. */
  readonly freed: Set<string>
}

/**
 * The claims by which unordered members tell each other that they are still busy with a queue. A claim is the lock of
 * an orderly member without its guarantee: reading never stops for lack of one, and the price of losing one is a
 * duplicate.
 *
 * Our broker ends a claim with its connection, so there a member has one for as long as it reads the queue. On Apache's
 * broker it would outlast a crash by a minute, so there a member has one only while it finishes its last calls.
 */
export class QueueClaims {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #report: ErrorReporter
  readonly #standby: StandbyClaims
  readonly #reading = new Map<string, MessageQueue>()
  readonly #finishing = new Map<string, MessageQueue>()
  /** The queues that need a release, because a request for them has or may have succeeded. */
  readonly #requested = new Map<string, MessageQueue>()
  /** Those whose release has not reached their master. A frozen one grants the claim when it wakes, and keeps it. */
  readonly #unreleased = new Map<string, MessageQueue>()
  /** By queue key, the broker that has granted the claim on its present connection. */
  readonly #grantedAt = new Map<string, string>()
  readonly #refused = new Set<string>()
  /** By broker name. The next request waits for it, because Apache's broker may reorder them. */
  readonly #lastBatches = new Map<string, Batch>()
  readonly #departed = new Map<string, Departed>()
  /** The brokers that have denied claims on their present connection. */
  readonly #deniedAt = new Set<string>()
  #members: readonly string[] = []
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(instance: ClientInstance, group: string, report: ErrorReporter) {
    this.#instance = instance
    this.#group = group
    this.#report = report
    this.#standby = new StandbyClaims(instance, group, report)
  }

  /** Whether the queue's broker ends claims with their connections. Undefined while this member has none to it. */
  lasts(mq: MessageQueue): boolean | undefined {
    const features = this.#instance.features.of(this.#masterOf(mq) ?? '')
    return features && features.keepsClaims === true
  }

  /** Whether the other members wait for this one, also once it has left the group. */
  holds(mq: MessageQueue): boolean {
    return this.lasts(mq) === true && this.#isGranted(mq)
  }

  /** Whether the queue's broker fails over, and its present master has not granted the claim. */
  awaitsMaster(mq: MessageQueue): boolean {
    const { masters, routes } = this.#instance
    return this.lasts(mq) !== false && !this.holds(mq) && masters.expectsMaster(routes.brokerNameOf(mq))
  }

  /** Whether another member had the queue when this one last asked. */
  isRefused(mq: MessageQueue): boolean {
    return this.#refused.has(mq.key)
  }

  /** Returns false if another member has the queue, or a former master was asked. A request that fails is reported. */
  async claim(mq: MessageQueue): Promise<boolean> {
    this.#reading.delete(mq.key)
    await this.#request('claiming', mq)
    return !this.isRefused(mq)
  }

  /** This member reads the queue from now on. */
  reading(mq: MessageQueue): void {
    this.#finishing.delete(mq.key)
    this.#reading.set(mq.key, mq)
    this.#standby.hold(mq)
    if (!this.holds(mq)) this.renewLater()
  }

  /** This member gives the queue up, and keeps the next owner waiting until {@link release}. */
  finishing(mq: MessageQueue, isBusy: boolean): void {
    this.#reading.delete(mq.key)
    this.#finishing.set(mq.key, mq)
    if (isBusy) this.#standby.hold(mq)
    if (isBusy && !this.#isGranted(mq)) void this.#request('claiming', mq)
    this.renewLater()
  }

  /** Never rejects. A claim that stays holds the next owner up for a limited time. */
  async release(mq: MessageQueue): Promise<void> {
    this.#reading.delete(mq.key)
    this.#finishing.delete(mq.key)
    this.#grantedAt.delete(mq.key)
    this.#standby.release(mq)
    if (this.#requested.delete(mq.key)) await this.#request('releasing', mq)
    this.#refused.delete(mq.key)
  }

  /** Takes the group's members as a broker lists them. */
  membersAre(members: readonly string[]): void {
    const nowMs = timers.now()
    for (const id of this.#members) this.#departed.set(id, { untilMs: nowMs + LEASE_MS, freed: new Set() })
    for (const id of members) this.#departed.delete(id)
    for (const [id, { untilMs }] of this.#departed) if (untilMs <= nowMs) this.#departed.delete(id)
    this.#members = members
  }

  /** A broker has responded on a new connection. If it is a slave, it has no copies yet. */
  connected(): void {
    this.#standby.update()
  }

  /** The connection to a broker has closed, and its claims have ended. */
  disconnected(address: string): void {
    for (const [key, grantedAt] of this.#grantedAt) if (grantedAt === address) this.#grantedAt.delete(key)
    this.#deniedAt.delete(address)
    this.#standby.disconnected(address)
    this.renewLater()
  }

  /** Repeats the claims on the queues that are being finished, those that have ended, and the missed releases. */
  renew(): void {
    this.#standby.update()
    this.#releaseAgain()
    const unclaimed = [...this.#reading.values()].filter(mq => this.lasts(mq) !== false && !this.holds(mq))
    const due = [...this.#finishing.values(), ...unclaimed]
    for (const mq of due) if (this.lasts(mq) !== undefined) void this.#request('claiming', mq)
    if (due.length > 0) this.renewLater()
  }

  renewLater(): void {
    if (this.#isClosed) return
    this.#timer ??= timers
      .setTimeout(() => {
        this.#timer = undefined
        this.renew()
      }, RENEW_MS)
      .unref()
  }

  /** Releases all queues. */
  async close(): Promise<void> {
    this.#isClosed = true
    timers.clearTimeout(this.#timer)
    this.#standby.close()
    this.#releaseAgain()
    await Promise.all([...this.#requested.values()].map(mq => this.release(mq)))
    await Promise.all([...this.#lastBatches.values()].map(({ done }) => done))
  }

  #releaseAgain(): void {
    const due = [...this.#unreleased.values()].filter(mq => this.lasts(mq) !== undefined)
    for (const mq of due) void this.#request('releasing', mq)
  }

  #isGranted(mq: MessageQueue): boolean {
    return this.#grantedAt.has(mq.key) && this.#grantedAt.get(mq.key) === this.#masterOf(mq)
  }

  #masterOf(mq: MessageQueue): string | undefined {
    const { routes } = this.#instance
    return routes.masterAddress(routes.brokerNameOf(mq))
  }

  #request(action: Batch['action'], mq: MessageQueue): Promise<void> {
    if (action === 'claiming' && this.#isClosed) return Promise.resolve()
    if (action === 'claiming') this.#requested.set(mq.key, mq)
    this.#unreleased.delete(mq.key)
    const brokerName = this.#instance.routes.brokerNameOf(mq)
    const last = this.#lastBatches.get(brokerName)
    const batch = last?.action === action && !last.isSent ? last : this.#startBatch(action, brokerName, last)
    batch.queues.set(mq.key, mq)
    return batch.done
  }

  #startBatch(action: Batch['action'], brokerName: string, before: Batch | undefined): Batch {
    const endOfTurn = new Promise<void>(resolve => void timers.setImmediate(resolve))
    const done = Promise.all([endOfTurn, before?.done]).then(() => this.#send(batch, brokerName))
    const batch: Batch = { action, queues: new Map(), done, isSent: false }
    this.#lastBatches.set(brokerName, batch)
    return batch
  }

  async #send(batch: Batch, brokerName: string): Promise<void> {
    batch.isSent = true
    const instance = this.#instance
    const queues = [...batch.queues.values()]
    try {
      // The pulls and commits of these queues report the outage, and a further timeout would only delay them.
      const place = instance.isMasterAway(brokerName) ? undefined : this.#placeAt(instance.requireMaster(brokerName))
      if (place === undefined) return this.#missed(batch)
      if (batch.action === 'claiming') await this.#claimAt(place, queues)
      else await this.#unlock(place, instance.clientId, queues)
    } catch (error) {
      if (error instanceof BrokerError) this.#forgetRefusals(queues)
      else this.#missed(batch)
      const doing = `${batch.action} ${queues.length} queues of broker ${brokerName} for group ${this.#group}`
      this.#report(toError(error), doing)
    }
  }

  /**
   * A broker that keeps no claims takes them as locks, and makes a dead letter of all that is sent to the retry topic
   * of a group with a lock (`SendMessageProcessor.java#handleRetryAndDLQ`). So there they are made in the name of the
   * retry topic, which Apache's permissions treat as the group's (`auth/authorization/model/Resource.java#ofGroup`).
   *
   * @returns undefined until the broker has responded to a heartbeat, and if it denies that name
   */
  #placeAt(address: string): Place | undefined {
    const features = this.#instance.features.latest(address)
    if (features?.keepsClaims === true) return { address, as: { consumerGroup: this.#group, claim: true } }
    if (features === undefined || this.#deniedAt.has(address)) return undefined
    return { address, as: { consumerGroup: retryTopicOf(this.#group) } }
  }

  /** The master has not got a request, or not responded to it. */
  #missed({ action, queues }: Batch): void {
    this.#forgetRefusals([...queues.values()])
    if (action === 'claiming') return
    for (const [key, mq] of queues) if (!this.#requested.has(key)) this.#unreleased.set(key, mq)
  }

  #forgetRefusals(queues: readonly MessageQueue[]): void {
    for (const { key } of queues) this.#refused.delete(key)
  }

  async #claimAt(place: Place, mqSet: readonly MessageQueue[]): Promise<void> {
    const { address } = place
    const granted = await this.#lock(place, mqSet)
    for (const { key } of mqSet) {
      this.#refused.delete(key)
      this.#grantedAt.delete(key)
      // It was released meanwhile.
      if (!this.#requested.has(key)) continue
      if (granted.has(key)) this.#grantedAt.set(key, address)
      else this.#refused.add(key)
    }
    const refused = mqSet.filter(mq => this.isRefused(mq) && this.lasts(mq) !== true)
    await Promise.all([...this.#departed].map(([id, { freed }]) => this.#freeFrom(id, freed, place, refused)))
  }

  /** Apache's broker does not say who has a lock, and leaves it alone if the request names another member. */
  async #freeFrom(id: string, freed: Set<string>, place: Place, refused: readonly MessageQueue[]): Promise<void> {
    const queues = refused.filter(({ key }) => !freed.has(key))
    for (const { key } of queues) freed.add(key)
    if (queues.length > 0) await this.#unlock(place, id, queues)
  }

  async #lock({ address, as }: Place, mqSet: readonly MessageQueue[]): Promise<ReadonlySet<string>> {
    const { brokerApi, clientId } = this.#instance
    // Our earlier releases know no claims, and end such a lock soon after its connection.
    const claims = { ...as, clientId, mqSet, endsOnClose: true } as const
    try {
      return await brokerApi.lockBatchMQ(address, claims, this.#instance.waitOptions())
    } catch (error) {
      if (error instanceof BrokerError && error.responseCode === ResponseCode.NO_PERMISSION) this.#deniedAt.add(address)
      throw error
    }
  }

  #unlock({ address, as }: Place, clientId: string, mqSet: readonly MessageQueue[]): Promise<void> {
    const queues = { consumerGroup: as.consumerGroup, clientId, mqSet }
    return this.#instance.brokerApi.unlockBatchMQ(address, queues, this.#instance.waitOptions())
  }
}
