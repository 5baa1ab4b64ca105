/** POP over gRPC, which is the only way in which Apache's proxy serves it. Only a client behind a proxy loads this. */
import { ConfigError, NotSupportedError, ProtocolError } from '../../errors.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'
import { RequestCode } from '../../remoting/request-code.js'
import { capabilitiesOf } from '../../remoting/capabilities.js'
import { pause, pauseInBackground } from '../../timers.js'
import type { Change, PopRequest, PopResponse } from './requests.js'
import { isReadInOrder } from './requests.js'
import type { ProxyCheckpoint } from './transport.js'
import { PROXY_POLL_MS } from './transport.js'
import { ProxiedVersions } from './proxied-versions.js'
import { waitingRetries } from './proxy-offsets.js'
import type { Field } from '../grpc/protobuf.js'
import { Decoded } from '../grpc/protobuf.js'
import type { Receipt } from '../grpc/records.js'
import { receivedOf } from '../grpc/records.js'
import type { GroupContext, GroupSettings } from '../grpc/session.js'
import { Session, filterOf, resource } from '../grpc/session.js'
import { Code, WITHOUT_POP, codeOf } from '../grpc/status.js'

/** The least that the proxy accepts in a receive (`minInvisibleTimeMillsForRecv`). A change may set less. */
const MIN_INVISIBLE_TIME_MS = 10_000
/** A receive counts as held once it has taken this long, and so many round trips besides. */
const HELD_AFTER_MS = 50
const HELD_AFTER_ROUND_TRIPS = 3
const SECOND_TRY_MS = 500

/** The POP requests of one consumer group to one proxy. */
export class ProxyRequests {
  readonly #context: GroupContext
  readonly #session: Session
  readonly #versions: ProxiedVersions
  readonly #group: Field
  /** The group's limit that was last compared with the consumer's own. */
  #checkedMaxAttempts = 0
  /** By broker, how many messages were last seen waiting in the group's retry topic. */
  readonly #waitingRetries = new Map<string, number>()

  constructor(context: GroupContext, address: string) {
    this.#context = context
    this.#session = new Session(context, address)
    this.#versions = new ProxiedVersions(context, address)
    this.#group = [1, resource(context.config.consumerGroup)]
  }

  get #heldAfterMs(): number {
    return HELD_AFTER_MS + HELD_AFTER_ROUND_TRIPS * this.#session.roundTripMs
  }

  async pop(request: PopRequest): Promise<PopResponse<ProxyCheckpoint>> {
    this.#checkSupported(request)
    const settings = await this.#settings(request.subscription.topic)
    this.#compareLimits(settings)
    // An orderly queue is redelivered from its first unacknowledged message, with an attempt for each later one of the
    // batch. So those would run again after a failure, or become dead letters without having run.
    const maxMessages = settings.isOrderly ? Math.min(request.maxMessages, 1) : request.maxMessages
    const { records, checkpoints, checkpointOfEach } = await this.#receive({ ...request, maxMessages })
    return {
      records,
      checkpoints,
      checkpointOfEach,
      // The proxy does not say what is left.
      hasMore: maxMessages > 0 && checkpointOfEach.length >= maxMessages,
      restPriority: undefined,
      countsReleases: this.#countsReleases(settings, request.brokerName),
      heldAfterMs: this.#heldAfterMs
    }
  }

  /** Returns the checkpoints of which a message had expired. */
  async ack(offsets: ReadonlyMap<ProxyCheckpoint, readonly number[]>): Promise<ProxyCheckpoint[]> {
    const topics = new Set([...offsets.keys()].map(({ topic }) => topic))
    const expired = await Promise.all([...topics].map(topic => this.#ackOfTopic(topic, offsets)))
    return expired.flat()
  }

  async changeInvisibleTime(old: ProxyCheckpoint, offset: number, change: Change): Promise<ProxyCheckpoint> {
    const { invisibleTimeMs, suspend = false } = change
    const { handle, messageId } = old.receipts.get(offset)!
    const response = await this.#session.call('ChangeInvisibleDuration', [
      this.#group,
      [2, resource(old.topic)],
      [3, handle],
      [4, durationOf(invisibleTimeMs)],
      [5, messageId],
      [7, suspend]
    ])
    const receipts = new Map([[offset, { handle: response.text(2), messageId }]])
    return { ...old, popTime: Date.now(), invisibleTime: invisibleTimeMs, receipts }
  }

  /** Has the broker make a dead letter of its own record, which therefore has no reason. */
  async deadLetter({ topic, receipts }: ProxyCheckpoint, offset: number): Promise<void> {
    const { handle, messageId } = receipts.get(offset)!
    const request: Field[] = [this.#group, [2, resource(topic)], [3, handle], [4, messageId]]
    await this.#session.call('ForwardMessageToDeadLetterQueue', request)
  }

  /** The retries of the group, or those of the consumer if it has fewer. */
  async retryLimit(): Promise<number> {
    const ofGroup = (await this.#session.settings()).maxAttempts - 1
    const own = this.#context.config.maxReconsumeTimes
    return own < 0 ? ofGroup : Math.min(own, ofGroup)
  }

  close(): Promise<void> {
    return this.#session.close()
  }

  /**
   * A port without gRPC drops or ignores the connection. So does a balancer now and then, which a second try tells
   * apart, and so does a frozen proxy, which responds to no request over remoting either.
   */
  async #settings(topic: string, isSecondTry = false): Promise<GroupSettings> {
    try {
      return await this.#session.settings()
    } catch (cause) {
      if (!this.#session.isMute) throw cause
      if (!isSecondTry) {
        await pause(SECOND_TRY_MS)
        const { instance } = this.#context
        const probe = { code: RequestCode.GET_ROUTEINFO_BY_TOPIC, extFields: { topic } }
        await instance.remoting.invoke(this.#session.address, probe, instance.waitOptions())
        return this.#settings(topic, true)
      }
      throw new NotSupportedError(
        `${this.#session.address} is Apache's proxy, which serves POP only over gRPC, and this port does not speak ` +
          `gRPC; set enableRemotingLocalProxyGrpc on the proxy, ${WITHOUT_POP}`,
        { cause }
      )
    }
  }

  /** Apache's broker counts every redelivery of an orderly queue. */
  #countsReleases({ forwardsSuspend, isOrderly }: GroupSettings, brokerName: string): boolean {
    return isOrderly || !forwardsSuspend || !capabilitiesOf(this.#versions.of(brokerName)).knowsSuspend
  }

  #checkSupported({ subscription: { topic }, renews, invisibleTimeMs }: PopRequest): void {
    const { instance, retryTopic } = this.#context
    const refusal = (reason: string): Error =>
      new NotSupportedError(`cannot receive topic ${topic} through Apache's proxy ${this.#session.address}: ${reason}`)
    if (topic.startsWith(DEAD_LETTER_PREFIX)) {
      throw refusal(`it would count the attempts of the group that failed, and deliver nothing; ${WITHOUT_POP}`)
    }
    if (isReadInOrder(topic) && topic !== retryTopic) throw refusal(`it cannot pop a retry topic; ${WITHOUT_POP}`)
    if (instance.config.rpcHook.length > 0) {
      throw refusal(`it serves POP over gRPC, where the option rpcHook has no effect; remove the hook, ${WITHOUT_POP}`)
    }
    if (/[^ -~]/.test(instance.config.credentials?.accessKey ?? '')) {
      throw refusal('it serves POP over gRPC, which takes only a user whose name is ASCII')
    }
    // A `receive()` changes the invisible time of what it returns.
    if (renews && invisibleTimeMs < MIN_INVISIBLE_TIME_MS) {
      throw refusal(`it needs an invisibleTimeMs of at least ${MIN_INVISIBLE_TIME_MS}, not ${invisibleTimeMs}`)
    }
  }

  #compareLimits({ maxAttempts }: GroupSettings): void {
    if (maxAttempts === this.#checkedMaxAttempts) return
    this.#checkedMaxAttempts = maxAttempts
    const { config, report } = this.#context
    const attempts = config.maxReconsumeTimes + 1
    if (attempts <= maxAttempts) return
    const text =
      `the consumer allows ${attempts} attempts, but Apache's proxy ${this.#session.address} makes a dead letter after ` +
      `${maxAttempts}; raise retryMaxTimes of group ${config.consumerGroup} to ${attempts - 1}`
    report(new ConfigError(text), 'checking the limit of retries')
  }

  async #receive(request: PopRequest): Promise<Delivered> {
    const { brokerName, subscription, maxMessages } = request
    const { topic } = subscription
    if (topic === this.#context.retryTopic) await this.#reportWaitingRetries(request)
    // The proxy would hold even a receive of no messages.
    if (maxMessages === 0 || topic === this.#context.retryTopic) return NOTHING
    await this.#versions.update(brokerName, topic)
    const invisibleTime = Math.max(request.invisibleTimeMs, MIN_INVISIBLE_TIME_MS)
    const queue: Field[] = [
      [1, resource(topic)],
      [4, [[1, brokerName]]]
    ]
    const fields: Field[] = [
      this.#group,
      [2, queue],
      [3, filterOf(subscription)],
      [4, maxMessages],
      [5, durationOf(invisibleTime)],
      [7, durationOf(PROXY_POLL_MS)]
    ]
    const sentMs = Date.now()
    const parts = await this.#session.stream('ReceiveMessage', fields, PROXY_POLL_MS)
    const status = parts.find(part => part.has(1))?.message(1)
    if (status === undefined) throw new ProtocolError(`the proxy ${this.#session.address} sent no status`)
    if (codeOf(status) === Code.MESSAGE_NOT_FOUND) return NOTHING
    this.#session.check('ReceiveMessage', status)
    const messages = parts.filter(part => part.has(2)).map(part => part.message(2))
    if (messages.length > maxMessages) {
      throw new ProtocolError(`the proxy ${this.#session.address} sent ${messages.length} messages for ${maxMessages}`)
    }
    // Only the handle has the real time of the pop. This estimate errs on the early side.
    const popTime = Math.max(sentMs, Date.now() - this.#heldAfterMs)
    return deliveredOf({ brokerName, topic, popTime, invisibleTime }, messages)
  }

  /**
   * Replays with `onlyGroup` and the retries of pull mode wait in the group's retry topic. The proxy would pop it with
   * checkpoints, which stop redelivery on Apache's broker for all groups (see `isReadInOrder`).
   */
  async #reportWaitingRetries({ brokerName, pollMs }: PopRequest): Promise<void> {
    const { report, retryTopic } = this.#context
    if (pollMs > 0) await pauseInBackground(PROXY_POLL_MS)
    const waiting = await waitingRetries(this.#context, brokerName)
    const isNews = waiting > (this.#waitingRetries.get(brokerName) ?? 0)
    this.#waitingRetries.set(brokerName, waiting)
    if (!isNews) return
    const text =
      `${waiting} replayed or retried messages wait in ${retryTopic} on broker ${brokerName}, which Apache's proxy ` +
      `${this.#session.address} cannot pop; run the group in PULL mode once, or connect a member to the name server`
    report(new NotSupportedError(text), `receiving topic ${retryTopic}`)
  }

  async #ackOfTopic(
    topic: string,
    offsets: ReadonlyMap<ProxyCheckpoint, readonly number[]>
  ): Promise<ProxyCheckpoint[]> {
    const request: Field[] = [this.#group, [2, resource(topic)]]
    const unconfirmed = new Map<string, ProxyCheckpoint>()
    for (const [checkpoint, acked] of offsets) {
      if (checkpoint.topic !== topic) continue
      for (const offset of acked) {
        const { handle, messageId } = checkpoint.receipts.get(offset)!
        const entry: Field[] = [
          [1, messageId],
          [2, handle]
        ]
        request.push([3, entry])
        unconfirmed.set(handle, checkpoint)
      }
    }
    const response = await this.#session.callForEntries('AckMessage', request)
    if (codeOf(response.message(1)) === Code.OK) return []
    const entries = response.all(2).map(bytes => new Decoded(bytes))
    if (entries.length === 0) this.#session.check('AckMessage', response.message(1))
    const expired: ProxyCheckpoint[] = []
    for (const entry of entries) {
      const checkpoint = unconfirmed.get(entry.text(2))
      const isExpired = codeOf(entry.message(3)) === Code.INVALID_RECEIPT_HANDLE
      if (isExpired && checkpoint !== undefined) expired.push(checkpoint)
      else this.#session.check('AckMessage', entry.message(3))
    }
    return expired
  }
}

interface Delivered {
  readonly records: Buffer
  readonly checkpoints: readonly ProxyCheckpoint[]
  readonly checkpointOfEach: readonly ProxyCheckpoint[]
}

const NOTHING: Delivered = { records: Buffer.alloc(0), checkpoints: [], checkpointOfEach: [] }

/** The messages of a queue share a checkpoint, as on a broker, so that a listener can get them as a batch. */
function deliveredOf(common: Omit<ProxyCheckpoint, 'queueId' | 'receipts'>, messages: readonly Decoded[]): Delivered {
  const checkpoints: (ProxyCheckpoint & { readonly receipts: Map<number, Receipt> })[] = []
  const checkpointOfEach: ProxyCheckpoint[] = []
  const records: Buffer[] = []
  for (const message of messages) {
    const { record, queueId, offset, receipt } = receivedOf(common.topic, message)
    // A retry comes from another topic, where it may have the same queue id and offset.
    let checkpoint = checkpoints.find(each => each.queueId === queueId && !each.receipts.has(offset))
    if (checkpoint === undefined) checkpoints.push((checkpoint = { ...common, queueId, receipts: new Map() }))
    checkpoint.receipts.set(offset, receipt)
    checkpointOfEach.push(checkpoint)
    records.push(record)
  }
  return { records: Buffer.concat(records), checkpoints, checkpointOfEach }
}

function durationOf(ms: number): Field[] {
  return [
    [1, Math.floor(ms / 1_000)],
    [2, Math.floor(ms % 1_000) * 1_000_000]
  ]
}
