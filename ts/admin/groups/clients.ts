import type { ConsumeStatus, ProcessQueueInfo } from '../../client/consumer-info.js'
import { BrokerError, RouteError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues, compareText } from '../../message/message-queue.js'
import { RequestCode } from '../../remoting/request-code.js'
import { ResponseBody } from '../requests/response-body.js'
import type { ClientConnection, GroupSubscription } from './group-members.js'
import { connectionsOf, subscriptionOf } from './group-members.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, RequestParts } from '../requests/requests.js'

const STATUS_MEMBERS = [
  'pullRT',
  'pullTPS',
  'consumeRT',
  'consumeOKTPS',
  'consumeFailedTPS',
  'consumeFailedMsgs'
] as const satisfies readonly (keyof ConsumeStatus)[]

/** Go's client appends its stack trace to the response without escaping it. */
const GO_STACK = /(?<=, "jstack":")goroutine .*\n(?=" \}$)/s

/** The runtime state that a consumer reports (`remoting/protocol/body/ConsumerRunningInfo.java`). */
export interface ConsumerInfo {
  /** Its options and identity: `PROP_CONSUME_TYPE`, `PROP_CLIENT_VERSION` and others. */
  readonly properties: Readonly<Record<string, string>>
  /** Its subscriptions. */
  readonly subscriptions: readonly GroupSubscription[]
  /** The state of each queue that it pulls from, with Java's field names. */
  readonly queues: readonly { readonly queue: MessageQueue; readonly info: ProcessQueueInfo }[]
  /** The queues that a Java consumer in POP mode receives from. Queue id -1 means all queues of that broker. */
  readonly popQueues: readonly MessageQueue[]
  /** Statistics by topic: latencies in milliseconds, rates in messages per second. */
  readonly status: Readonly<Record<string, ConsumeStatus>>
  /** A thread dump, if `jstack` was requested. A Node.js client reports its one thread. */
  readonly jstack: string
}

/** A producer that is connected to a broker (`remoting/protocol/body/ProducerInfo.java`). */
export interface ProducerInfo {
  readonly group: string
  readonly clientId: string
  /** `ip:port` */
  readonly remoteIP: string
  readonly language: string
  readonly version: number
  /** Its last heartbeat, in milliseconds since the epoch. */
  readonly lastUpdateTimestamp: number
}

/** Connected producers and consumers; `admin.clients`. */
export class ClientAdmin {
  readonly #requests: AdminRequests

  constructor(requests: AdminRequests) {
    this.#requests = requests
  }

  /**
   * Requests the runtime state of a group member, through the broker.
   *
   * @param clientId an id from `admin.groups.members()`
   * @param options `jstack` includes a thread dump
   */
  async consumer(
    group: string,
    clientId: string,
    options: AdminCallOptions & { readonly jstack?: boolean } = {}
  ): Promise<ConsumerInfo> {
    const fields = { consumerGroup: group, clientId, jstackEnable: options.jstack ?? false }
    const brokers = await this.#requests.brokersOfGroup(group, options)
    const [body] = await this.#invokeConnected(brokers, RequestCode.GET_CONSUMER_RUNNING_INFO, { fields }, options, 1)
    const escaped = body!.toString().replace(GO_STACK, stack => JSON.stringify(stack).slice(1, -1))
    const response = ResponseBody.parse("the consumer's running info", Buffer.from(escaped))
    const status = response
      .entries('statusTable')
      .map(([topic, each]) => [topic, each.numbers(STATUS_MEMBERS)] as const)
    return {
      properties: response.textEntries('properties'),
      subscriptions: response
        .objects('subscriptionSet')
        .map(subscriptionOf)
        .sort((a, b) => compareText(a.topic, b.topic)),
      queues: response
        .queues('mqTable')
        .map(([queue, info]) => ({ queue, info: info as ProcessQueueInfo }))
        .sort((a, b) => compareMessageQueues(a.queue, b.queue)),
      popQueues: response.queues('mqPopTable').map(([queue]) => queue),
      status: Object.fromEntries(status),
      jstack: response.text('jstack')
    }
  }

  /** The producers of a group that are connected to the brokers of a topic, sorted by id. @throws BrokerError when there are none */
  async producers(group: string, topic: string, options: AdminCallOptions = {}): Promise<ClientConnection[]> {
    const fields = { producerGroup: group }
    const connections = new Map<string, ClientConnection>()
    const brokers = await this.#requests.brokersOf(topic, options)
    for (const body of await this.#invokeConnected(
      brokers,
      RequestCode.GET_PRODUCER_CONNECTION_LIST,
      { fields },
      options
    )) {
      for (const each of connectionsOf(ResponseBody.parse('the producer connections', body)))
        connections.set(each.clientId, each)
    }
    return [...connections.values()].sort((a, b) => compareText(a.clientId, b.clientId))
  }

  /** All producers that are connected to a broker, given by name or address, sorted by group and id. */
  async allProducers(broker: string, options: AdminCallOptions = {}): Promise<ProducerInfo[]> {
    const { address } = await this.#requests.broker(broker, options)
    const { body } = await this.#requests.invoke(address, RequestCode.GET_ALL_PRODUCER_INFO, {}, options)
    const groups = ResponseBody.parse('the producers', body).object('data')
    return Object.keys(groups.members)
      .flatMap(group =>
        groups.objects(group).map(producer => ({
          group,
          clientId: producer.text('clientId'),
          remoteIP: producer.text('remoteIP'),
          language: producer.text('language'),
          version: producer.number('version'),
          lastUpdateTimestamp: producer.number('lastUpdateTimestamp')
        }))
      )
      .sort((a, b) => compareText(a.group, b.group) || compareText(a.clientId, b.clientId))
  }

  /** The responses of the brokers that a client is connected to. The others return errors, which are thrown only if all do. */
  async #invokeConnected(
    brokers: readonly BrokerAt[],
    code: number,
    request: RequestParts,
    options: AdminCallOptions,
    enough = Infinity
  ): Promise<Buffer[]> {
    const bodies: Buffer[] = []
    let refusal: BrokerError | undefined
    for (const { address } of brokers) {
      try {
        if (bodies.push((await this.#requests.invoke(address, code, request, options)).body) === enough) break
      } catch (error) {
        if (!(error instanceof BrokerError)) throw error
        refusal ??= error
      }
    }
    if (bodies.length === 0) throw refusal ?? new RouteError('no broker is registered')
    return bodies
  }
}
