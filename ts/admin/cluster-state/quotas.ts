import { NotSupportedError } from '../../errors.js'
import { compareText } from '../../message/message-queue.js'
import type { QuotaChange, Quotas } from '../../remoting/bodies.js'
import { RequestCode } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import type { Quota, QuotaSettings, QuotaSubject, QuotaUsage } from './quota-settings.js'
import {
  decodeLimits,
  decodeSubject,
  decodeUsage,
  encodeRemoval,
  encodeSettings,
  encodeSubject
} from './quota-settings.js'
import type { AdminRequests, BrokerAt, BrokerChoice, Sent } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import { type Replica, type StateChange, changeState } from './state-changes.js'

/**
 * Limits for users and topics; `admin.quotas`.
 *
 * ```ts
 * await admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: 5_000, maxTopics: 20 })
 * await admin.quotas.set({ topic: 'Clicks' }, { maxBytes: 10 * 2 ** 30, whenFull: 'dropOldest' })
 * ```
 *
 * `maxTopics`, `maxGroups` and `maxSchedules` count what a user has created and not deleted, even before its quota was
 * set. They do not count what a super user has created, a group's retry and dead letter topics, or `RMQ_SYS_TRACE_TOPIC`.
 *
 * Under `readBytesPerSecond`, a pull returns at most a tenth of a second's worth of the rate, or one message. A reader
 * that repeats its request keeps its place among the user's waiting readers.
 *
 * The use of a rate is kept only in memory, so a new master allows a full burst at once. A broker that stops first
 * stores the one-way sends that a rate has held back, for up to 3 seconds.
 *
 * Every call rejects with NotSupportedError on Apache's brokers.
 */
export class QuotaAdmin {
  readonly #requests: AdminRequests

  constructor(requests: AdminRequests) {
    this.#requests = requests
  }

  /**
   * Changes the limits that `settings` names, for the whole cluster. They apply once the call resolves, except on the
   * brokers that the result names. Lowering a limit closes no connection and deletes no topic.
   *
   * A quota belongs to a name: it stays when its user or topic is deleted, and a topic need not exist yet. A broker holds
   * at most 10,000 quotas.
   *
   * @throws InvalidArgumentError for an unknown limit or an invalid value
   * @throws BrokerError without Update on the cluster, for the caller's own quota, for a user that does not exist or is a super user,
   * and for a user or the default on a broker without authentication
   */
  async set(subject: QuotaSubject, settings: QuotaSettings, options: BrokerChoice = {}): Promise<StateChange> {
    return this.#change(subject, encodeSettings(subject, settings), options)
  }

  /** Removes all limits of a quota, if there is one. The default limits then apply to that user. @throws as {@link set} */
  async delete(subject: QuotaSubject, options: BrokerChoice = {}): Promise<StateChange> {
    return this.#change(subject, encodeRemoval(), options)
  }

  /**
   * The quotas that are set: the default, then topics and users by name. If brokers disagree about a quota, each version
   * is listed with the brokers that have it.
   */
  async list(options: BrokerChoice = {}): Promise<Quota[]> {
    const versions = new Map<string, Quota & { readonly brokers: string[] }>()
    for (const { brokerName, body } of await this.#survey(options)) {
      for (const [subject, entry] of Object.entries(body.quotas)) {
        const limits = decodeLimits(entry)
        const key = `${subject} ${JSON.stringify(limits)}`
        if (!versions.has(key)) versions.set(key, { subject: decodeSubject(subject), ...limits, brokers: [] })
        versions.get(key)!.brokers.push(brokerName)
      }
    }
    return [...versions].sort(([a], [b]) => compareText(a, b)).map(([, quota]) => quota)
  }

  /** The use of each limit on each master. It covers the users that have a quota of their own or have connected, and existing topics. */
  async usage(options: BrokerChoice = {}): Promise<QuotaUsage[]> {
    const found = await this.#survey(options)
    const all = found.flatMap(({ brokerName, body }) => body.usage.map(it => decodeUsage(it, brokerName)))
    return all.sort((a, b) => compareText(encodeSubject(a.subject), encodeSubject(b.subject)))
  }

  #change(subject: QuotaSubject, body: Sent<QuotaChange>, options: BrokerChoice): Promise<StateChange> {
    const encoded = encodeSubject(subject)
    const toMaster = (broker: BrokerAt, fields: object = {}): Promise<RemotingCommand> => {
      const request = { fields: { ...fields, subject: encoded }, body }
      const changed = this.#requests.invoke(broker.address, RequestCode.SET_QUOTA, request, options)
      return orIfUnsupported(changed, () => Promise.reject(noQuotas(broker)))
    }
    // A slave has only the quotas in its master's log.
    const toReplica = async (replica: Replica): Promise<unknown> => (replica.isMaster ? toMaster(replica) : undefined)
    return changeState(this.#requests, { toMaster, toReplica }, options)
  }

  async #survey(options: BrokerChoice): Promise<{ brokerName: string; body: Quotas }[]> {
    const brokers = await this.#requests.chosenForListing(options)
    brokers.sort((a, b) => compareText(a.brokerName, b.brokerName))
    const bodies = await Promise.all(
      brokers.map(broker =>
        orIfUnsupported<Quotas | undefined>(
          this.#requests.call(broker.address, RequestCode.GET_QUOTAS, {}, options),
          async () => undefined
        )
      )
    )
    const found = brokers.flatMap(({ brokerName }, at) => (bodies[at] ? [{ brokerName, body: bodies[at] }] : []))
    if (found.length === 0 && brokers.length > 0) throw noQuotas(brokers[0]!)
    return found
  }
}

function noQuotas({ brokerName }: BrokerAt): NotSupportedError {
  return new NotSupportedError(`broker ${brokerName} is Apache's or an earlier release, and has no quotas`)
}
