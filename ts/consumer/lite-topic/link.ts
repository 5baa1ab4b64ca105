import { Backoff } from '../../client/backoff.js'
import { withoutNamespace } from '../../client/namespace.js'
import { idleTimeout } from '../../client/idle-timeout.js'
import { BrokerError, NotSupportedError, asRocketMQError, hasCause } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { viewRecords } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { inflateWithin, viewableRecords } from '../../message/view-record.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { RemotingCommand, RemotingRequest } from '../../remoting/types.js'
import { timers } from '../../timers.js'
import type { GroupMember } from '../member/group-member.js'
import { reportGaps } from '../pop/gaps.js'
import { MAX_WAIT_MS } from '../pop/leases.js'
import { LONG_POLL_MARGIN_MS, timesOf } from '../pop/requests.js'
import type { Batch } from './batch.js'
import { batchesOf, takesTurns } from './batch.js'
import type { PopSize } from './pop-size.js'
import type { LiteTopicStart } from './start.js'
import { offsetOptionOf } from './start.js'

const POLL_MS = 15_000
/** As in Apache's SDKs. Brokers forget a member after 3 minutes. */
const SYNC_INTERVAL_MS = 30_000

/** A change of the lite topics to which the member subscribes. */
export interface Change {
  readonly action: 'PARTIAL_ADD' | 'PARTIAL_REMOVE' | 'COMPLETE_ADD' | 'COMPLETE_REMOVE'
  readonly names: readonly string[]
  readonly from?: LiteTopicStart | undefined
}

/** The member that a {@link Link} works for. */
export interface LinkOwner {
  readonly member: GroupMember
  readonly topic: string
  readonly names: ReadonlySet<string>
  /** For how many more lite topics it can start a listener call right now. */
  readonly wantedNames: number
  /** How many more bytes one pop may add to what it holds. */
  readonly roomBytes: number
  /** How far a response that arrives now may be inflated, in bytes. 0 if it takes none. */
  readonly admittedBytes: number
  readonly isPaused: boolean
  readonly popSize: PopSize
  /** How many messages of one lite topic make a turn. */
  readonly turnSize: number
  /** The only link that may pop now. Undefined while all may. */
  readonly nextInLine: Link | undefined
  /** A pop of this link has ended, and its messages were passed on. */
  popped(link: Link): void
  /** Returns a batch to the broker. Only Apache's counts that as an attempt. */
  handBack(batch: Batch): void
  /** Holds the batch at once, and resolves when it has passed it on. */
  received(batch: Batch, retryLimit: number): Promise<void>
}

/** A member's link to one broker. It keeps the broker's copy of the member's subscriptions up to date, and pops messages. */
export class Link {
  readonly brokerName: string
  /** Why the last request failed. */
  error: Error | undefined
  readonly #owner: LinkOwner
  readonly #pause = new Backoff(20, 1_000)
  /** Changes that the broker has not confirmed, in order. */
  readonly #unsent: { readonly change: Change; refused(error: Error): void }[] = []
  #sending: Promise<unknown> = Promise.resolve()
  #syncedMs = -Infinity
  #lacksNames = false
  /** What the last response has said; see {@link takesTurns}. */
  #takesTurns: boolean | undefined
  /** When the pop began that is in flight, or after which it pauses. */
  #poppingSinceMs: number | undefined
  /** Whether the broker may be holding that pop, and has not been asked to end it. */
  #isHeld = false
  #isStopped = false
  #timer: NodeJS.Timeout | undefined

  constructor(owner: LinkOwner, brokerName: string) {
    this.#owner = owner
    this.brokerName = brokerName
  }

  /** Whether its broker has failed, or has not responded for so long that no free worker should wait for it. */
  get isSilent(): boolean {
    if (this.#poppingSinceMs === undefined) return false
    return this.error !== undefined || timers.now() - this.#poppingSinceMs > MAX_WAIT_MS
  }

  /** Sends a change, and rejects if the broker refuses it. If the broker is unavailable, it resolves and sends the change later. */
  change(change: Change): Promise<void> {
    return new Promise((resolve, refused) => {
      this.#unsent.push({ change, refused })
      this.#flush().then(resolve, (error: unknown) => resolve(this.#failed(error)))
    })
  }

  /** Sends all subscriptions periodically, because Apache's broker forgets them when it restarts or their lite topic expires. */
  tick(): void {
    if (timers.now() - this.#syncedMs < SYNC_INTERVAL_MS || this.#isStopped) return
    this.sync().catch((error: unknown) => this.#failed(error))
  }

  /** Sends the unconfirmed changes, and then the complete set of subscriptions. */
  async sync(): Promise<void> {
    this.#syncedMs = timers.now()
    await this.#flush(() => ({ action: 'COMPLETE_ADD', names: [...this.#owner.names] }))
  }

  /** Sends all subscriptions again, because the broker may have restarted or failed over. */
  reconnected(): void {
    this.#syncedMs = -Infinity
    this.tick()
  }

  /**
   * Subscribes to nothing, which a disabled group may not. A request for the settings of a group that has just been
   * deleted would create an ordinary group.
   */
  async isGroupEnabled(): Promise<boolean> {
    try {
      await this.#send({ action: 'PARTIAL_ADD', names: [] })
      return true
    } catch (error) {
      if (isTransient(error)) throw error
      return !hasCause(error, 'groupDisabled')
    }
  }

  /** Starts a pop, unless one is in flight, the member has enough to do, or it is another link's turn. */
  pop(): void {
    if (this.#poppingSinceMs !== undefined || this.#isStopped || this.#owner.wantedNames === 0) return
    const { nextInLine } = this.#owner
    if (nextInLine !== undefined && nextInLine !== this) return
    this.#poppingSinceMs = timers.now()
    // Other links wait for the one in line. And the first response has to show whether the broker can end a long poll.
    const isLongPoll = nextInLine === undefined && this.#takesTurns !== undefined
    void this.#popOnce(isLongPoll ? POLL_MS : 0)
  }

  /** Ends the long poll, so that it takes nothing that another member could start. Apache's broker cannot do that. */
  cancel(): void {
    if (!this.#isHeld || this.#takesTurns !== true) return
    this.#isHeld = false
    const extFields = { ...this.#popFields(), maxMsgNum: 0, pollTime: 0, endsHeld: true }
    const { mqClientApiTimeout } = this.#owner.member.config
    // The long poll reports a broker that fails, and whatever it still takes is handed back.
    this.#invoke({ code: RequestCode.POP_LITE_MESSAGE, extFields }, mqClientApiTimeout).catch(() => undefined)
  }

  stop(): void {
    this.#isStopped = true
    timers.clearTimeout(this.#timer)
  }

  /** Unsubscribes from all lite topics. */
  async leave(): Promise<void> {
    this.#unsent.length = 0
    await this.#flush(() => ({ action: 'COMPLETE_REMOVE', names: [] }))
  }

  async #popOnce(pollMs: number): Promise<void> {
    const startMs = timers.now()
    let found = false
    try {
      if (this.error !== undefined || this.#lacksNames) await this.sync()
      this.#lacksNames = false
      this.error = undefined
      if (!this.#isStopped) found = await this.#receive(pollMs)
    } catch (error) {
      // The broker has lost the subscriptions, or has not got them yet. The next pop sends them first.
      if (error instanceof BrokerError && error.responseCode === ResponseCode.SUBSCRIPTION_NOT_EXIST)
        this.#lacksNames = true
      else this.#failed(error)
    }
    const again = (): void => {
      this.#poppingSinceMs = undefined
      this.pop()
    }
    if (this.#isStopped) return
    this.#owner.popped(this)
    // The pause keeps a member from spinning at a broker that refuses its pops, or does not hold them.
    const endedEarly = (pollMs > 0 || this.#lacksNames) && timers.now() - startMs < this.#pause.ms
    if (found || (this.error === undefined && !endedEarly)) {
      this.#pause.reset()
      return again()
    }
    this.#timer = timers.setTimeout(again, this.error === undefined ? 10 : this.#pause.ms)
    if (this.error !== undefined) this.#pause.grow()
  }

  /** What every pop of this member has. */
  #popFields() {
    const { member, topic } = this.#owner
    const { consumerGroup, invisibleTimeMs: invisibleTime } = member.config
    // The broker substitutes its own time for `bornTime`.
    return {
      clientId: member.instance.clientId,
      consumerGroup,
      topic,
      invisibleTime,
      bornTime: 0,
      bname: this.brokerName
    }
  }

  async #receive(pollMs: number): Promise<boolean> {
    const { member, topic, popSize, turnSize, wantedNames } = this.#owner
    const { namespace } = member.config
    const { brokerName } = this
    const fetchLimit = member.fetchLimit(topic, brokerName)
    // Other brokers fill a pop from its first lite topic, so there the whole pop is a turn for each free worker. That
    // is one turn while the workers are busy, and grows when they wait for messages.
    const maxForTurns = this.#takesTurns ? Infinity : turnSize * Math.max(wantedNames, 1)
    const sentMs = timers.now()
    const extFields = {
      ...this.#popFields(),
      maxMsgNum: Math.min(popSize.countFor(this.#owner.roomBytes), fetchLimit.count, maxForTurns),
      pollTime: pollMs,
      hasNames: this.#owner.names.size > 0,
      maxNames: wantedNames,
      maxPerName: turnSize,
      runsAhead: true,
      renews: true,
      reportsGaps: true
    }
    this.#isHeld = pollMs > 0
    let response: RemotingCommand
    try {
      response = await this.#invoke({ code: RequestCode.POP_LITE_MESSAGE, extFields }, POLL_MS + LONG_POLL_MARGIN_MS)
    } finally {
      this.#isHeld = false
    }
    this.#takesTurns = takesTurns(response)
    reportGaps(member, brokerName, topic, response.extFields['gaps'])
    if (response.body.length === 0) return false
    const from = { brokerName, offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }
    const view = (records: Buffer): MessageExt[] =>
      viewRecords(records, { ...from, topic: withoutNamespace(namespace, topic) })
    // A paused member keeps only what would lose an attempt by going back.
    const admittedBytes = this.#owner.isPaused && this.#takesTurns ? 0 : this.#owner.admittedBytes
    const inflated = admittedBytes > 0 ? inflateWithin(response.body, admittedBytes) : undefined
    const admitted = inflated === undefined ? [] : view(inflated.records)
    if (inflated !== undefined) popSize.received(admitted)
    // A lite topic's batch cannot be split, so all go back. The next pop asks for as many as fit.
    const fits = inflated?.isComplete === true
    const messages = fits ? admitted : view(viewableRecords(response.body))
    // A long poll that was held looks slow, until the next quick response lifts the limit again.
    fetchLimit.record(messages.length, response.body.length, timers.now() - sentMs)
    const times = timesOf(response, brokerName)
    const batches = batchesOf(messages, response, { brokerName, topic, retryFlag: '0', queueId: 0, ...times })
    if (!fits) {
      for (const batch of batches) this.#owner.handBack(batch)
      return true
    }
    const hasRetries = batches.some(batch => batch.messages.some(each => each.reconsumeTimes > 0))
    const retryLimit = hasRetries ? await member.retryLimit(brokerName) : Infinity
    await Promise.all(batches.map(batch => this.#owner.received(batch, retryLimit)))
    return true
  }

  /** One request at a time, so that a complete set never undoes a later change. */
  #flush(last?: () => Change): Promise<void> {
    const sent = this.#sending.then(() => this.#sendAll(last))
    // The caller handles a failure, through the promise that is returned.
    this.#sending = sent.catch(() => undefined)
    return sent
  }

  async #sendAll(last: (() => Change) | undefined): Promise<void> {
    for (let next; (next = this.#unsent[0]) !== undefined; this.#unsent.shift()) {
      try {
        await this.#send(next.change)
      } catch (thrown) {
        const error = asRocketMQError(thrown)
        if (isTransient(error)) throw error
        next.refused(error)
      }
    }
    if (last !== undefined) await this.#send(last())
  }

  async #send({ action, names, from }: Change): Promise<void> {
    const { member, topic } = this.#owner
    const { instance, config } = member
    const { brokerName } = this
    const common = { action, clientId: instance.clientId, group: config.consumerGroup, topic, version: Date.now() }
    const place = {
      address: instance.requireMaster(brokerName),
      brokerName,
      mq: new MessageQueue(topic, brokerName, 0)
    }
    const starting = async (liteTopic: string): Promise<object> => ({
      ...common,
      liteTopicSet: [liteTopic],
      offsetOption: await offsetOptionOf(from!, instance.reads, { ...place, liteTopic })
    })
    const subscriptionSet =
      from === undefined ? [{ ...common, liteTopicSet: names }] : await Promise.all(names.map(starting))
    const body = Buffer.from(JSON.stringify({ subscriptionSet }))
    await this.#invoke({ code: RequestCode.LITE_SUBSCRIPTION_CTL, body }, config.mqClientApiTimeout)
  }

  async #invoke(request: RemotingRequest, timeoutMs: number): Promise<RemotingCommand> {
    const { instance } = this.#owner.member
    const address = instance.requireMaster(this.brokerName)
    const response = await instance.remoting.invoke(address, request, idleTimeout(timeoutMs))
    const { code, remark } = response
    if (code === ResponseCode.SUCCESS || code === ResponseCode.POLLING_TIMEOUT) return response
    if (code !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
      throw new BrokerError(code, remark, address, request.code, response.extFields)
    const remedy = instance.features.latest(address)?.isProxy
      ? "the address is that of Apache's proxy, so connect to the name server behind it"
      : 'upgrade it (RocketMQ 5.5)'
    throw new NotSupportedError(
      `broker ${this.brokerName} (${address}) does not serve the lite topics of ${this.#owner.topic}; ${remedy}`
    )
  }

  #failed(thrown: unknown): void {
    if (this.#isStopped) return
    const { member, topic } = this.#owner
    this.error = asRocketMQError(thrown)
    member.report(this.error, `consuming the lite topics of ${topic} at ${this.brokerName}`)
    const address = member.instance.routes.masterAddress(this.brokerName)
    if (address !== undefined) member.instance.masters.suspect(address)
  }
}

/** Whether the broker is unavailable or busy, as opposed to refusing the request. */
export function isTransient(thrown: unknown): boolean {
  const { retryable, outage } = asRocketMQError(thrown)
  return retryable || outage
}
