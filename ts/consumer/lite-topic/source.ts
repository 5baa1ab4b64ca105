import { Backoff } from '../../client/backoff.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { withoutNamespace } from '../../client/namespace.js'
import { BrokerError, asRocketMQError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { viewRecords } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { inflateWithin, viewableRecords } from '../../message/view-record.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import { reportGaps } from '../pop/gaps.js'
import { faultsOf } from '../pop/intake.js'
import { MAX_WAIT_MS } from '../pop/leases.js'
import { LONG_POLL_MARGIN_MS, timesOf } from '../pop/requests.js'
import type { Admitted, Pop } from '../pop/source.js'
import { LONG_POLL_MS, Source } from '../pop/source.js'
import type { FetchLimit } from '../queues/fetch-limit.js'
import type { Batch } from './batch.js'
import { batchesOf, takesTurns } from './batch.js'
import { BornTime } from './born-time.js'
import { invokeLite } from './requests.js'
import type { LiteSources } from './sources.js'
import { SubscriptionSync } from './subscription-sync.js'

/** Keeps a member from spinning at a broker that goes on lacking its subscriptions. */
const RESYNC_PAUSE_MS = 10

/** The lite topics of a parent on one broker. A pop asks for turns, and the broker chooses their lite topics. */
export class LiteSource extends Source<Batch> {
  readonly sync: SubscriptionSync
  readonly maxCount = Infinity
  /** The member's limits of memory assume one response of each broker at a time. */
  readonly maxPops = 1
  /** The member itself sets this source's offer, so a probe would find out nothing. */
  readonly freshUntilMs = Infinity
  readonly #owner: LiteSources
  readonly #parent: MessageQueue
  readonly #fetchLimit: FetchLimit
  readonly #backoff = new Backoff(20, 1_000)
  readonly #bornTime = new BornTime()
  /** What the last response has said; see {@link takesTurns}. */
  #takesTurns: boolean | undefined

  constructor(owner: LiteSources, subscription: SubscriptionData, brokerName: string) {
    const { member, receiver, names } = owner
    super(subscription, brokerName, receiver.wake)
    this.#owner = owner
    this.#parent = new MessageQueue(subscription.topic, brokerName, 0)
    this.#fetchLimit = member.fetchLimit(subscription.topic, brokerName)
    this.sync = new SubscriptionSync(member, this.#parent, names, thrown => this.fail(asRocketMQError(thrown)))
  }

  /** A probe sends the subscriptions. */
  get isReady(): boolean {
    return this.error === undefined && !this.sync.isOutdated
  }

  get canEndPoll(): boolean {
    return this.#takesTurns === true
  }

  /** The first response has to show whether the broker can end a long poll. */
  get maxPollMs(): number {
    return this.#takesTurns === undefined ? 0 : LONG_POLL_MS
  }

  /**
   * A turn has gone back for lack of a worker, so this broker outranks the others for one pop. Otherwise the broker
   * that responds first would get every free worker, and the turns of the others would always go back. A lasting order
   * among the brokers would make free workers wait for the slowest.
   */
  passedOver(): void {
    if (this.pops.length === 0) this.setBacklog(true, 1)
  }

  async pop(pop: Pop): Promise<void> {
    if (pop.endsHeld) return this.#endPoll(pop)
    if (pop.count === 0) {
      await this.sync.sendAll()
      this.error = undefined
      return
    }
    try {
      await this.#receive(pop)
      this.#backoff.reset()
    } catch (thrown) {
      const error = asRocketMQError(thrown)
      if (!(error instanceof BrokerError) || error.responseCode !== ResponseCode.SUBSCRIPTION_NOT_EXIST) throw error
      // The broker has lost the subscriptions, or has not got them yet.
      this.sync.isOutdated = true
      this.pause(RESYNC_PAUSE_MS)
    }
    this.setBacklog(false)
  }

  /** A pop for turns has the timeout of a long poll, because the turns of a lost response would use an attempt. */
  expectedMs({ count, pollMs }: Pop): number {
    return count > 0 && pollMs === 0 ? MAX_WAIT_MS : 0
  }

  /** A hand-back to another broker uses an attempt. */
  keeps(): boolean {
    return this.#takesTurns !== true
  }

  wants({ checkpoint }: Batch): boolean {
    return this.#owner.accepts(checkpoint.liteTopic!)
  }

  /** The service settles the faulty messages too, when their turn comes. */
  async admit(batch: Batch, _arrivedMs: number, retryLimit: number): Promise<Admitted> {
    const { config, member, sink } = this.#owner
    const faults = await faultsOf(batch.messages, retryLimit, config, member.report)
    return { messages: batch.messages, passOn: () => sink.service.add(batch, faults) }
  }

  /** The broker may have restarted or failed over. */
  override resume(): void {
    super.resume()
    this.sync.refresh()
  }

  protected failed(error: Error): number {
    const { instance, report } = this.#owner.member
    const pauseMs = this.#backoff.ms
    this.#backoff.grow()
    report(error, `consuming the lite topics of ${this.subscription.topic} at ${this.brokerName}`)
    const address = instance.routes.masterAddress(this.brokerName)
    if (address !== undefined) instance.masters.suspect(address)
    return pauseMs
  }

  async #endPoll(pop: Pop): Promise<void> {
    // The long poll reports a broker that fails, and whatever it still takes is handed back.
    await this.#invoke(pop, { maxMsgNum: 0, endsHeld: true }).catch(() => undefined)
  }

  async #receive(pop: Pop): Promise<void> {
    const { member, names, sink } = this.#owner
    const turnSize = sink.service.turnSize.count
    // Other brokers fill a pop from its first lite topic, so there the whole pop is a turn for each free worker. That
    // is one turn while the workers are busy, and grows when they wait for messages.
    const maxForTurns = this.#takesTurns ? Infinity : turnSize * pop.count
    const fields = {
      maxMsgNum: Math.min(sink.popSize, this.#fetchLimit.count, maxForTurns),
      hasNames: names.size > 0,
      maxNames: pop.count,
      maxPerName: turnSize,
      runsAhead: true,
      renews: true,
      reportsGaps: true
    }
    const response = await this.#invoke(pop, fields, LONG_POLL_MS + LONG_POLL_MARGIN_MS)
    this.#takesTurns = takesTurns(response)
    this.#bornTime.note(pop, response, member.instance.routes.masterAddress(this.brokerName) ?? '')
    const { gaps } = response.extFields
    if (gaps !== undefined) reportGaps(member, this.brokerName, this.subscription.topic, gaps)
    if (response.body.length === 0) this.foundNothing(pop)
    else await this.#received(pop, response)
  }

  #received(pop: Pop, response: RemotingCommand): Promise<void> | void {
    const { sink, receiver } = this.#owner
    const { topic, brokerName } = this.#parent
    const { body } = response
    // A paused member keeps only what would lose an attempt by going back.
    const admittedBytes = sink.service.paused && !this.keeps() ? 0 : sink.admittedBytes
    const inflated = admittedBytes > 0 ? inflateWithin(body, admittedBytes) : undefined
    const admitted = inflated === undefined ? [] : this.#view(inflated.records)
    if (inflated !== undefined) sink.noteSizes(admitted)
    // A lite topic's batch cannot be split, so all go back. The next pop asks for as many as fit.
    const fits = inflated?.isComplete === true
    const messages = fits ? admitted : this.#view(viewableRecords(body))
    const shared = { brokerName, topic, retryFlag: '0', queueId: 0, ...timesOf(response, brokerName) } as const
    const arrival = receiver.deliveries.hold(this, batchesOf(messages, response, shared), pop, true)
    // A long poll that was held looks slow, until the next quick response lifts the limit again.
    this.#fetchLimit.record(messages.length, body.length, arrival.arrivedMs - pop.sentMs)
    return fits ? receiver.deliveries.deliver(arrival) : receiver.deliveries.handBack(arrival)
  }

  #view(records: Buffer): MessageExt[] {
    return viewRecords(records, {
      brokerName: this.brokerName,
      offsetDelta: 0,
      minOffset: undefined,
      maxOffset: undefined,
      retryTopic: undefined,
      topic: withoutNamespace(this.#owner.member.config.namespace, this.subscription.topic)
    })
  }

  #invoke({ invisibleTimeMs, pollMs }: Pop, fields: object, timeoutMs?: number): Promise<RemotingCommand> {
    const { member } = this.#owner
    const extFields = {
      clientId: member.instance.clientId,
      consumerGroup: member.config.consumerGroup,
      topic: this.subscription.topic,
      invisibleTime: invisibleTimeMs,
      pollTime: pollMs,
      bornTime: this.#bornTime.of(pollMs),
      bname: this.brokerName,
      ...fields
    }
    return invokeLite(member, this.#parent, { code: RequestCode.POP_LITE_MESSAGE, extFields }, timeoutMs)
  }
}
