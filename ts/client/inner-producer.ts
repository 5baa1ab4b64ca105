import { BrokerError, ClientErrorCode, RouteError, asRocketMQError } from '../errors.js'
import type { MessageQueue } from '../message/message-queue.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import { sendMessageV2Fields } from '../remoting/send-header.js'
import type { SendFields } from '../remoting/types.js'
import { TopicPublishInfo } from '../route/topic-publish-info.js'
import type { TopicRouteData } from '../route/topic-route-data.js'
import type { ClientInstance, ProducerInner } from './client-instance.js'
import { RETRY_INTERVAL_MS, RETRY_RESPONSE_CODES, isRetryable, mayHaveArrived } from './retry-rule.js'
import { ServiceState } from './service-state.js'
import { DEFAULT_TOPIC, RETRY_PREFIX } from '../message/topics.js'
import { timers } from '../timers.js'
import { compressBodyAsync } from '../message/compression-queue.js'
import {
  COMPRESSION_FLAGS,
  COMPRESSION_TYPE_FLAGS,
  MessageSysFlag,
  compressionTypeOf,
  isReadable
} from '../message/sys-flag.js'

/** The inner producer's group (`common/MixAll.java#CLIENT_INNER_PRODUCER_GROUP`). */
export const CLIENT_INNER_PRODUCER_GROUP = 'CLIENT_INNER_PRODUCER'

/** The defaults of Java's inner producer (`client/producer/DefaultMQProducer.java`). */
const DEFAULT_TOPIC_QUEUE_NUMS = 4
const SEND_TIMEOUT_MS = 3_000
const ATTEMPTS = 3
const COMPRESS_FROM_BYTES = 4_096
const COMPRESS_LEVEL = 5
const STORED: ReadonlySet<number> = new Set([
  ResponseCode.SUCCESS,
  ResponseCode.FLUSH_DISK_TIMEOUT,
  ResponseCode.SLAVE_NOT_AVAILABLE,
  ResponseCode.FLUSH_SLAVE_TIMEOUT
])

type Place = { readonly [Key in 'orderingKey' | 'liteTopic' | 'brokerName']?: string | undefined }

/**
 * The internal producer of each client instance (`impl/factory/MQClientInstance.java#defaultMQProducer`): its group is
 * in every heartbeat, and consumers use it for retry copies that a broker refuses to send back, and for trace records.
 */
export class InnerProducer implements ProducerInner {
  readonly #instance: ClientInstance
  /** The publish info of its topics, cached while sends succeed. */
  readonly #topics = new Map<string, TopicPublishInfo>()

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  publishTopics(): Iterable<string> {
    return this.#topics.keys()
  }

  /** A member has left, and may have been the only one to need a topic. The next send looks its topic up again. */
  forgetTopics(): void {
    this.#topics.clear()
  }

  isPublishTopicNeedUpdate(): boolean {
    return false
  }

  updateTopicRoute(topic: string, route: TopicRouteData): void {
    if (this.#topics.has(topic)) this.#topics.set(topic, new TopicPublishInfo(topic, route))
  }

  /**
   * Sends a message, trying up to three queues (`impl/producer/DefaultMQProducerImpl.java#sendDefaultImpl`). Like any
   * producer, it waits while no broker is reachable.
   *
   * @param maxReconsumeTimes after this many deliveries the broker puts it into the dead letter queue; undefined for
   * the group's limit
   * @param place keeps all attempts to the queue of this lite topic or key, or begins with this broker
   * @returns the `offsetMsgId` of the stored message
   * @throws the failure of the last attempt; RouteError when the topic has no queue
   */
  async send(
    topic: string,
    given: SendFields,
    maxReconsumeTimes: number | undefined,
    { orderingKey, liteTopic, brokerName }: Place = {}
  ): Promise<string> {
    let fields = await compressed(given)
    const deadlineMs = timers.now() + SEND_TIMEOUT_MS
    let lastBrokerName: string | undefined
    let stays = false
    for (let attempts = 0; ;) {
      try {
        const info = await this.#find(topic)
        // Only the broker that may have a copy recognizes its repeat.
        const begins = lastBrokerName === undefined && info.messageQueues.some(each => each.brokerName === brokerName)
        const home = stays ? lastBrokerName : begins ? brokerName : undefined
        let mq: MessageQueue
        if (liteTopic !== undefined) mq = info.queueOfLiteTopic(liteTopic)
        else if (orderingKey !== undefined) mq = info.queueOfKey(orderingKey)
        else mq = info.lowestOn(home === undefined ? info.selectOneMessageQueue(lastBrokerName) : info.selectOn(home))
        lastBrokerName = mq.brokerName
        return await this.#sendTo(mq, fields, maxReconsumeTimes)
      } catch (thrown) {
        const error = asRocketMQError(thrown)
        this.#topics.delete(topic)
        if (mayHaveArrived(error) && lastBrokerName !== undefined) {
          // No attempt ends later than this after the first.
          fields = { ...fields, retryAgeMs: (given.retryAgeMs ?? 0) + (ATTEMPTS + 1) * SEND_TIMEOUT_MS }
          stays ||= this.#instance.masters.failsOver(lastBrokerName)
        }
        if (
          error.outage &&
          timers.now() + RETRY_INTERVAL_MS < deadlineMs &&
          this.#instance.state === ServiceState.RUNNING
        ) {
          await new Promise<void>(resolve => timers.setTimeout(resolve, RETRY_INTERVAL_MS))
        } else if (++attempts === ATTEMPTS || !isRetryable(error, RETRY_RESPONSE_CODES, false)) {
          throw error
        }
      }
    }
  }

  async #find(topic: string): Promise<TopicPublishInfo> {
    const known = this.#topics.get(topic)
    if (known?.ok === true) return known
    // A heartbeat creates a retry topic with one queue, and Apache's broker responds before that has a route.
    const defaultTopicQueueNums = topic.startsWith(RETRY_PREFIX) ? 1 : DEFAULT_TOPIC_QUEUE_NUMS
    const template = { createTopicKey: DEFAULT_TOPIC, defaultTopicQueueNums }
    const route =
      (await this.#instance.updateTopicRoute(topic)) ?? (await this.#instance.updateTopicRoute(topic, template))
    const info = route === undefined ? undefined : new TopicPublishInfo(topic, route)
    if (info?.ok === true) {
      this.#topics.set(topic, info)
      return info
    }
    throw new RouteError(`no route info of topic ${topic}: it has no writable queue`, {
      clientErrorCode: ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION
    })
  }

  async #sendTo(mq: MessageQueue, fields: SendFields, maxReconsumeTimes: number | undefined): Promise<string> {
    const address = await this.#instance.masterAddress(mq)
    const header = {
      producerGroup: CLIENT_INNER_PRODUCER_GROUP,
      topic: mq.topic,
      defaultTopic: DEFAULT_TOPIC,
      defaultTopicQueueNums: DEFAULT_TOPIC_QUEUE_NUMS,
      queueId: mq.queueId,
      brokerName: mq.brokerName,
      unitMode: this.#instance.config.unitMode,
      batch: false,
      ...(maxReconsumeTimes === undefined ? {} : { maxReconsumeTimes })
    }
    const code = RequestCode.SEND_MESSAGE_V2
    const request = { code, extFields: sendMessageV2Fields(header, fields), body: fields.body }
    const response = await this.#instance.remoting.invoke(address, request, { timeoutMs: SEND_TIMEOUT_MS })
    if (!STORED.has(response.code)) throw new BrokerError(response.code, response.remark, address, code)
    return response.extFields['msgId'] ?? ''
  }
}

/** A received body was decompressed, and may fit the broker's `maxMessageSize` only if it is compressed again. */
async function compressed(fields: SendFields): Promise<SendFields> {
  if (fields.body.length < COMPRESS_FROM_BYTES || !isReadable(fields)) return fields
  const type = compressionTypeOf(fields.sysFlag)
  const body = await compressBodyAsync(type, Buffer.from(fields.body), COMPRESS_LEVEL)
  if (body.length >= fields.body.length) return fields
  const sysFlag = (fields.sysFlag & ~COMPRESSION_FLAGS) | MessageSysFlag.COMPRESSED | COMPRESSION_TYPE_FLAGS[type]
  return { ...fields, body, sysFlag }
}
