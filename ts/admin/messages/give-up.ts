/**
 * Makes a dead letter of the message at which an orderly group is stuck. Whoever retries the message has to do that.
 */
import type { GiveUpOutcome } from '../../client/blocking.js'
import { GIVE_UP_FIELD, GIVE_UP_WAIT_MS } from '../../client/blocking.js'
import { InvalidArgumentError, NotSupportedError } from '../../errors.js'
import { encodeFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { isError } from '../../realm.js'
import { RequestCode } from '../../remoting/request-code.js'
import { isOrderly, reportsBlocking } from '../groups/blocking.js'
import type { GroupMembers } from '../groups/group-members.js'
import { readMembers } from '../groups/group-members.js'
import { readMemberInfos } from '../groups/member-infos.js'
import type { OffsetAdmin } from '../groups/offsets.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'
import { inPart } from '../requests/roster.js'
import { readDelivery } from '../status/delivery.js'

/** The delay level that means "do not retry". */
const DEAD_LETTER = -1
const STOP_FIRST = "stop the group's consumers, repeat this, and start them again"

/** One call of `giveUp()`. */
export class GivingUp {
  readonly #requests: AdminRequests
  readonly #message: MessageExt
  readonly #queue: MessageQueue
  readonly #group: string
  readonly #options: AdminCallOptions

  constructor(requests: AdminRequests, message: MessageExt, group: string, { signal }: AdminCallOptions) {
    this.#requests = requests
    this.#message = message
    this.#queue = new MessageQueue(message.storedTopic, message.brokerName, message.queueId)
    this.#group = group
    this.#options = { signal }
  }

  async run(offsets: OffsetAdmin): Promise<GiveUpOutcome> {
    const address = await this.#requests.masterAddress(this.#queue, this.#options)
    const brokers = await this.#requests.brokersOf(this.#queue.topic, this.#options)
    const members = await readMembers(this.#requests, brokers, this.#group, this.#options)
    if (members !== undefined && members.consumeType !== 'CONSUME_POP') return this.#byMembers(address, members)
    const { stage } = await readDelivery(
      this.#requests,
      this.#group,
      { message: this.#message, address },
      this.#options
    )
    if (stage === 'noGroup') throw this.#notBlocking(`broker ${this.#queue.brokerName} has no such group`)
    const isPopped = stage === 'held' || stage === 'failed' || stage === 'handedBack'
    const withoutBroker = async (): Promise<void> => {
      if (members === undefined) return this.#whileStopped(address, offsets)
      throw new NotSupportedError(
        `broker ${this.#queue.brokerName} cannot make a popped message of group ${this.#group} a dead letter: ${STOP_FIRST}`
      )
    }
    await (isPopped || members !== undefined
      ? orIfUnsupported(this.#byBroker(address), withoutBroker)
      : withoutBroker())
    return 'dead'
  }

  /** Each member of a broadcasting group reads the queue, and may be stuck at the message. */
  async #byMembers(address: string, members: GroupMembers): Promise<GiveUpOutcome> {
    const infos = await readMemberInfos(this.#requests, this.#group, members, this.#options)
    const owners = infos.flatMap(({ clientId, info }) =>
      !isError(info) && info.queues.some(({ queue }) => queue.key === this.#queue.key) ? { clientId, info } : []
    )
    if (owners.length === 0) {
      const silent = infos.map(({ info }) => info).find(isError)
      throw silent ?? this.#notBlocking('no member reads its queue now; repeat this after the rebalance')
    }
    if (!owners.every(({ info }) => isOrderly(info))) throw this.#notBlocking('its listener is not orderly')
    // Such a member would take the request for one to consume the message.
    const unable = owners.find(({ info }) => !reportsBlocking(info))
    if (unable !== undefined) {
      throw new NotSupportedError(
        `member ${unable.clientId} of group ${this.#group} is Apache's client or a release up to 0.9.0, and cannot give a message up: ${STOP_FIRST}`
      )
    }
    const outcomes = await Promise.all(owners.map(({ clientId }) => this.#ask(address, clientId)))
    const outcome = (['pending', 'dead', 'done'] as const).find(each => outcomes.includes(each))
    if (outcome !== undefined) return outcome
    throw this.#notBlocking(
      'it has not failed, is finished, or waits behind another message, or its queue has just moved; messages blocking lists the positions of those that block'
    )
  }

  async #ask(address: string, clientId: string): Promise<string> {
    const { topic } = this.#queue
    const fields = {
      consumerGroup: this.#group,
      clientId,
      topic,
      msgId: this.#message.offsetMsgId,
      [GIVE_UP_FIELD]: true
    }
    const usual = this.#requests.limits(this.#options)
    const limits = { ...usual, timeoutMs: usual.timeoutMs + GIVE_UP_WAIT_MS }
    const { brokerApi } = this.#requests.instance
    const { body } = await brokerApi.invoke(address, RequestCode.CONSUME_MESSAGE_DIRECTLY, fields, limits)
    return ResponseBody.parse("the member's outcome", body).text('outcome')
  }

  async #byBroker(address: string): Promise<void> {
    const { topic, queueId } = this.#queue
    const offset = this.#message.queueOffset
    const fields = { consumerGroup: this.#group, topic, queueId, offset, failure: this.#failure() }
    await this.#requests.invoke(address, RequestCode.DEAD_LETTER_BLOCKING, { fields }, this.#options)
  }

  /** An offset passes all earlier messages, so only the group's next one can go without them. */
  async #whileStopped(address: string, offsets: OffsetAdmin): Promise<void> {
    const [queue, group, message] = [this.#queue, this.#group, this.#message]
    const { result: moves } = await inPart(() => offsets.previewReset(group, queue.topic, 'end', this.#options))
    const next = moves.find(move => move.queue.key === queue.key)?.from
    if (next?.eq(message.queueOffset) !== true) {
      const remedy = 'start its consumers, or give that one up first'
      throw this.#notBlocking(
        next?.lt(message.queueOffset) === true
          ? `the group has no members, and its next message is at offset ${next}; ${remedy}`
          : 'the group has passed it'
      )
    }
    const letter = { delayLevel: DEAD_LETTER, maxReconsumeTimes: undefined, failure: this.#failure() }
    const limits = this.#requests.limits(this.#options)
    // The dead letter comes first, so that a failure in between repeats the message instead of losing it.
    await this.#requests.instance.brokerApi.consumerSendMessageBack(address, group, message, letter, limits)
    await offsets.set(group, queue, next.add(1), this.#options)
  }

  /** For a dead letter whose consumer has recorded no error. */
  #failure(): string {
    const { clientId } = this.#requests.instance
    const message = 'an administrator has made it a dead letter'
    return encodeFailure({ name: 'GivenUp', message, timestamp: Date.now(), clientId })
  }

  #notBlocking(cause: string): InvalidArgumentError {
    const { topic, brokerName, queueId } = this.#queue
    const place = `offset ${this.#message.queueOffset} of ${topic} ${brokerName}:${queueId}`
    return new InvalidArgumentError(`the message at ${place} does not block group ${this.#group}: ${cause}`)
  }
}
