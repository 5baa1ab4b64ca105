import { ProtocolError, excerpt, toError } from '../errors.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { RemotingCommand, RemotingResponse } from '../remoting/types.js'
import { encodeQueueTable, parseOffsetTable } from '../route/queue-table.js'
import { GIVE_UP_FIELD } from './blocking.js'
import type { ClientInstance } from './client-instance.js'
import { type QueueOffset, encodeConsumerRunningInfo } from './consumer-info.js'
import { receiveRefusedOneways } from './refused-oneways.js'
import { receiveReply } from './reply-receiver.js'
import { receiveTransactionCheck } from './transaction-check.js'

/** How Java names the version this client reports in its requests (`common/MQVersion.java`). */
const CLIENT_VERSION = 'V5_5_0'

/** Handles requests from brokers and from our name server (`impl/ClientRemotingProcessor.java`). */
export class ClientRemotingProcessor {
  readonly #instance: ClientInstance

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /**
   * Handles one request. Returns undefined for an unknown code, which the broker gets as unsupported.
   *
   * @throws what a consumer throws; the broker gets it as SYSTEM_ERROR
   */
  async processRequest(address: string, request: RemotingCommand): Promise<RemotingResponse | undefined> {
    switch (request.code) {
      case RequestCode.NOTIFY_CONSUMER_IDS_CHANGED:
        this.#instance.selectConsumer(request.extFields['consumerGroup'] ?? '')?.notified?.(address)
        this.#instance.rebalanceImmediately()
        return { code: ResponseCode.SUCCESS }
      case RequestCode.GET_ROUTEINFO_BY_TOPIC:
        void this.#instance.refreshRouteIfUsed(request.extFields['topic'] ?? '')
        return { code: ResponseCode.SUCCESS }
      case RequestCode.NOTIFY_UNSUBSCRIBE_LITE: {
        const { consumerGroup = '', liteTopic = '' } = request.extFields
        this.#instance.selectConsumer(consumerGroup)?.liteTopicLost?.(liteTopic)
        return { code: ResponseCode.SUCCESS }
      }
      case RequestCode.RESET_CONSUMER_CLIENT_OFFSET:
        return this.#resetOffset(address, request)
      case RequestCode.GET_CONSUMER_STATUS_FROM_CLIENT:
        return this.#consumerStatus(request)
      case RequestCode.GET_CONSUMER_RUNNING_INFO:
        return this.#consumerRunningInfo(request)
      case RequestCode.CONSUME_MESSAGE_DIRECTLY:
        return this.#consumeMessageDirectly(request)
      case RequestCode.CHECK_TRANSACTION_STATE:
        return receiveTransactionCheck(this.#instance.transactionChecks, this.#instance.report, address, request)
      case RequestCode.PUSH_REPLY_MESSAGE_TO_CLIENT:
        return receiveReply(this.#instance.awaitedReplies, request)
      case RequestCode.NOTIFY_ONEWAYS_REFUSED:
        return receiveRefusedOneways(this.#instance, address, request)
      default:
        return undefined
    }
  }

  /** One-way: the broker does not wait, so failures are reported here. */
  async #resetOffset(address: string, { extFields, body }: RemotingCommand): Promise<RemotingResponse> {
    const { topic = '', group = '' } = extFields
    try {
      const offsets = readOffsets(body.toString())
      await this.#instance.selectConsumer(group)?.resetOffset(topic, offsets)
    } catch (error) {
      this.#instance.report(toError(error), `resetting offsets of topic ${topic} for ${address}`)
    }
    return { code: ResponseCode.SUCCESS }
  }

  /** An unknown group has no offsets, as in Java. */
  #consumerStatus({ extFields }: RemotingCommand): RemotingResponse {
    const { topic = '', group = '' } = extFields
    const offsets = this.#instance.selectConsumer(group)?.offsetsOf(topic) ?? []
    const table = encodeQueueTable(offsets.map(({ mq, offset }) => [mq, offset]))
    return { code: ResponseCode.SUCCESS, body: Buffer.from(`{"consumerTable":{},"messageQueueTable":${table}}`) }
  }

  async #consumerRunningInfo({ extFields }: RemotingCommand): Promise<RemotingResponse> {
    const { consumerGroup = '', jstackEnable } = extFields
    const consumer = this.#instance.selectConsumer(consumerGroup)
    if (consumer === undefined) return noSuchGroup(consumerGroup)
    const { addresses } = this.#instance.nameServerApi.nameServers
    const jstack = jstackEnable === 'true' ? processSummary() : undefined
    const body = encodeConsumerRunningInfo(await consumer.runningInfo(), addresses, CLIENT_VERSION, jstack)
    return { code: ResponseCode.SUCCESS, body }
  }

  async #consumeMessageDirectly({ extFields, body }: RemotingCommand): Promise<RemotingResponse> {
    const { consumerGroup = '', brokerName = '', msgId = '' } = extFields
    const consumer = this.#instance.selectConsumer(consumerGroup)
    if (consumer === undefined) return noSuchGroup(consumerGroup)
    const result =
      extFields[GIVE_UP_FIELD] === 'true'
        ? { outcome: await consumer.giveUp?.(msgId) }
        : await consumer.consumeMessageDirectly(body, brokerName)
    return { code: ResponseCode.SUCCESS, body: Buffer.from(JSON.stringify(result)) }
  }
}

/** The offsets of a `ResetOffsetBody`. @throws ProtocolError if it has no offset table; an empty one is valid */
function readOffsets(body: string): QueueOffset[] {
  const offsets = parseOffsetTable(body)
  if (offsets !== undefined) return offsets.map(([mq, offset]) => ({ mq, offset }))
  throw new ProtocolError(
    `no offset was reset: the body of the request holds no offset table, but ${JSON.stringify(excerpt(body))}; reset the ` +
      'offsets again (mqadmin resetOffsetByTime)'
  )
}

function noSuchGroup(group: string): RemotingResponse {
  return { code: ResponseCode.SYSTEM_ERROR, remark: `The Consumer Group <${group}> not exist in this consumer` }
}

/**
 * Replaces Java's thread dump. JavaScript's only thread is running this code, so its active resources are more
 * informative.
 */
function processSummary(): string {
  const counts = new Map<string, number>()
  for (const resource of process.getActiveResourcesInfo()) counts.set(resource, (counts.get(resource) ?? 0) + 1)
  const resources = [...counts].map(([name, count]) => `  ${name}: ${count}`)
  const { rss, heapUsed } = process.memoryUsage()
  return [
    `Node.js ${process.version}, pid ${process.pid}, up ${Math.round(process.uptime())} s`,
    `memory: ${rss} bytes, heap ${heapUsed} bytes`,
    'waiting for:',
    ...resources
  ].join('\n')
}
