import type { ClientInstance } from '../../client/client-instance.js'
import { DuplicateIdDetector, STALE_ENTRY_MS } from '../../client/duplicate-id-detector.js'
import type { MemberList } from '../../client/member-list.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError } from '../../errors.js'
import { compareText } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import { endsWithin } from '../queues/in-flight.js'
import { ReturningMembers } from './returning-members.js'

/** How long a master may take to list the members, before the next one is asked. */
const PATIENCE_MS = 1_000

export const NO_LIST: MemberList = { clientIds: [], agreement: undefined }

/** The members by which a topic is divided, sorted. */
export type ListFor = (topic: string) => Promise<MemberList>

/** @param hasChanged whether the list has other members than the previous one */
export type OnList = (address: string, list: MemberList, hasChanged: boolean) => void

/**
 * Finds the members of a group. Java asks a random broker of each topic
 * (`impl/factory/MQClientInstance.java#findConsumerIdList`), but the lists of two brokers can differ for minutes. So
 * all members ask the brokers in the same order.
 */
export class Members {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #onList: OnList
  readonly #returning = new ReturningMembers()
  readonly #duplicateIds: DuplicateIdDetector
  /** The brokers that have refused the latest request for the members. */
  readonly #refusedBy = new Set<string>()
  /** By address, since when a master may list members that have left while it was frozen. */
  readonly #doubtedSinceMs = new Map<string, number>()
  /** The latest list as a broker has sent it. */
  #lastList: MemberList | undefined
  #lastIds = ''
  /** By the latest list from which no member was missing. */
  #agreement: MemberList['agreement']
  #isClosed = false

  /** @param onList called once in a round for each list that is used, before it is used */
  constructor(instance: ClientInstance, group: string, report: ErrorReporter, onList: OnList) {
    this.#instance = instance
    this.#group = group
    this.#onList = onList
    this.#duplicateIds = new DuplicateIdDetector(instance.clientId, 'both get the same queues', report)
  }

  /** Whether the last list was completed with members that may not return. */
  get isWaiting(): boolean {
    return this.#returning.isWaiting
  }

  /** In a round, each broker is asked at most once. */
  startRound(): ListFor {
    this.#returning.startRound()
    const responseOf = cached(address => this.#request(address))
    const listOf = cached(async address => this.#accept(address, await responseOf(address)))
    const isUsable = cached(address => this.#isUsable(address, responseOf(address)))
    return cached(async topic => {
      if (this.#instance.routes.brokersOf(topic).length === 0) await this.#instance.updateTopicRoute(topic)
      const addresses = this.#brokersToAsk(topic)
      for (const address of addresses) {
        if (address !== addresses.at(-1) && !(await isUsable(address))) continue
        const isFirst = this.#lastIds === ''
        const list = await listOf(address)
        const next = addresses[addresses.indexOf(address) + 1]
        if (isFirst && next !== undefined) void this.#compare(address, list, next, responseOf)
        return this.#counted(topic, list)
      }
      return NO_LIST
    })
  }

  /**
   * By broker name, the member that is to read its retry queues; undefined leaves that to the strategy. A master that
   * does not respond soon is taken to agree with `list`, because its queues cannot be read anyway.
   */
  async retryReaders(retryTopic: string, list: MemberList): Promise<(brokerName: string) => string | undefined> {
    const { routes } = this.#instance
    const names = routes.get(retryTopic)?.brokerDatas.map(({ brokerName }) => brokerName) ?? []
    const readers = new Map<string, string | undefined>()
    const ask = async (name: string): Promise<void> => {
      const address = routes.masterAddress(name)
      if (address === undefined) return
      const own = await this.#request(address)
      if (own.hasRetryTurns === true) readers.set(name, own.retryReader)
    }
    if (list.hasRetryTurns === true && names.length > 1)
      await endsWithin(PATIENCE_MS, Promise.allSettled(names.map(ask)))
    return name => (readers.has(name) ? readers.get(name) : list.retryReader)
  }

  /** The connection to a broker has closed. */
  disconnected(address: string): void {
    this.#returning.distrustList(address)
    this.#doubtedSinceMs.set(address, timers.now())
    this.#duplicateIds.connectionLost()
  }

  close(): void {
    this.#isClosed = true
  }

  /**
   * By name, with slaves last. Our masters precede Apache's, so that all members learn how far they agree. Among
   * Apache's, those that may list former members come last.
   */
  #brokersToAsk(topic: string): string[] {
    const { health, routes, features } = this.#instance
    const compares = (address: string): number => Number(features.of(address)?.keepsClaims === true)
    for (const [address, sinceMs] of this.#doubtedSinceMs) {
      if (timers.now() - sinceMs >= STALE_ENTRY_MS) this.#doubtedSinceMs.delete(address)
    }
    const doubt = (address: string): number => (compares(address) ? 0 : (this.#doubtedSinceMs.get(address) ?? 0))
    return health
      .preferred(routes.brokersOf(topic))
      .toSorted(
        (a, b) =>
          Number(a.slave) - Number(b.slave) ||
          compares(b.address) - compares(a.address) ||
          doubt(a.address) - doubt(b.address)
      )
      .map(({ address }) => address)
  }

  /** A new member has not seen a master freeze. It suspects that if Apache's lists a member that the next one lacks. */
  async #compare(
    address: string,
    list: MemberList,
    next: string,
    responseOf: (address: string) => Promise<MemberList>
  ): Promise<void> {
    const others = list.clientIds.filter(id => id !== this.#instance.clientId)
    if (list.agreement !== undefined || others.length === 0) return
    // Without a second list, the first one stands.
    const { clientIds } = await responseOf(next).catch(() => NO_LIST)
    if (clientIds.length === 0 || others.every(id => clientIds.includes(id))) return
    this.#doubtedSinceMs.set(address, timers.now())
    this.#returning.trustList(next)
    this.#instance.rebalanceImmediately()
  }

  /** A failure is left to the heartbeats, the pulls and `health()` to report, since another broker has the list too. */
  async #isUsable(address: string, response: Promise<MemberList>): Promise<boolean> {
    const list = response.catch(() => NO_LIST)
    if (!(await endsWithin(PATIENCE_MS, list))) return false
    const { clientIds } = await list
    return clientIds.includes(this.#instance.clientId) && !this.#returning.mayLackMembers(address, clientIds)
  }

  /**
   * Apache's broker lists a member once for each connection that it believes to be open. The only broker of a topic
   * gives every member the same entries, and Java's members leave a share to each. With several brokers those members
   * ask any, so they agree with nobody, and counting entries would let one master's trouble move the queues of all.
   */
  #counted(topic: string, list: MemberList): MemberList {
    if (this.#instance.routes.brokersOf(topic).length === 1) return list
    return { ...list, clientIds: [...new Set(list.clientIds)] }
  }

  async #request(address: string): Promise<MemberList> {
    const instance = this.#instance
    // With several masters the next round may ask another one, and this one would stay silent while that one fails.
    const request = { known: this.#lastList, notifiesOnce: instance.routes.addresses(true).length === 1 }
    let list: MemberList
    try {
      list = await instance.brokerApi.getMembers(address, this.#group, instance.waitOptions(), request)
    } catch (error) {
      // After a reconnect this request can overtake the heartbeat, and the broker then knows no member of the group.
      const isEmpty = error instanceof BrokerError && error.responseCode === ResponseCode.SYSTEM_ERROR
      if (isEmpty) instance.registerAgain(address)
      if (!isEmpty || this.#refusedBy.has(address)) throw error
      this.#refusedBy.add(address)
      return NO_LIST
    }
    this.#lastList = list
    this.#refusedBy.delete(address)
    // A member that has left its group to finish its calls is absent on purpose.
    if (this.#isClosed) return NO_LIST
    if (!list.clientIds.includes(instance.clientId)) instance.registerAgain(address)
    if (list.mayLackMembers === true) this.#returning.distrustList(address)
    return list
  }

  #accept(address: string, response: MemberList): MemberList {
    if (response === NO_LIST || this.#isClosed) return NO_LIST
    const listed = response.clientIds
    this.#duplicateIds.check(this.#group, listed)
    const clientIds = this.#returning.complete(address, listed).toSorted(compareText)
    // The broker has compared only the members that it lists.
    if (clientIds.length === listed.length) this.#agreement = response.agreement
    const agreement = response.agreement && (this.#agreement ?? response.agreement)
    const list = { ...response, clientIds, agreement }
    const ids = [...new Set(clientIds)].join()
    const hasChanged = ids !== this.#lastIds
    this.#lastIds = ids
    this.#onList(address, list, hasChanged)
    return list
  }
}

function cached<T>(compute: (key: string) => Promise<T>): (key: string) => Promise<T> {
  const results = new Map<string, Promise<T>>()
  return key => {
    if (!results.has(key)) results.set(key, compute(key))
    return results.get(key)!
  }
}
