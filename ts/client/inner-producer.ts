import { SendError } from '../errors.js'
import {
  COMPRESSION_FLAGS,
  COMPRESSION_TYPE_FLAGS,
  MessageSysFlag,
  compressionTypeOf,
  isReadable
} from '../message/sys-flag.js'
import { DEFAULT_TOPIC, holdsFailedMessages } from '../message/topics.js'
import type { UnusualFields } from '../remoting/send-header.js'
import type { TopicPublishInfo } from '../route/topic-publish-info.js'
import type { TopicRouteData } from '../route/topic-route-data.js'
import type { ClientInstance, ProducerInner } from './client-instance.js'
import { RETRY_RESPONSE_CODES } from './retry-rule.js'
import { BackPressure } from './send/flow/back-pressure.js'
import { type SendContent, UNUSED_ID, contentOfEntry } from './send/model/content.js'
import { SendPlan, type SendSettings } from './send/model/plan.js'
import { PublishTable } from './send/route/publish-table.js'
import { PriorityTopics } from './send/route/topic-types.js'
import { Sender } from './send/sender.js'

/** The inner producer's group (`common/MixAll.java#CLIENT_INNER_PRODUCER_GROUP`). */
export const CLIENT_INNER_PRODUCER_GROUP = 'CLIENT_INNER_PRODUCER'

const ATTEMPTS = 3
const ATTEMPT_MS = 3_000
const COMPRESS_FROM_BYTES = 4_096

/**
 * The defaults of Java's inner producer (`client/producer/DefaultMQProducer.java`), but each attempt has the whole
 * timeout.
 */
export const INNER_SEND_SETTINGS: Omit<SendSettings, 'producerGroup' | 'unitMode'> = {
  namespace: undefined,
  createTopicKey: DEFAULT_TOPIC,
  defaultTopicQueueNums: 4,
  sendMsgTimeout: ATTEMPTS * ATTEMPT_MS,
  sendMsgMaxTimeoutPerRequest: ATTEMPT_MS,
  maxWaitMs: ATTEMPT_MS,
  retryTimesWhenSendFailed: ATTEMPTS - 1,
  retryTimesWhenSendAsyncFailed: 0,
  retryAnotherBrokerWhenNotStoreOK: false,
  retryResponseCodes: RETRY_RESPONSE_CODES,
  compressMsgBodyOverHowmuch: COMPRESS_FROM_BYTES,
  compressType: 'ZLIB',
  compressLevel: 5
}

/** A message whose properties are encoded already. */
export interface InnerMessage extends UnusualFields {
  readonly sysFlag: number
  readonly flag: number
  readonly bornTimestampMs: number
  readonly properties: string
  readonly body: Buffer
}

/** Where a message goes, if not by its key or round-robin. */
export interface InnerPlace extends Partial<Pick<SendPlan, 'mq' | 'keepsFirstQueue' | 'bulk'>> {
  /** The broker of the first attempt, if the topic has queues there. */
  readonly brokerName?: string | undefined
  /** Whether its priority may be a field of the application's, which only a priority topic takes. */
  readonly checksPriority?: boolean
  /** Another producer group than the inner producer's. A broker tells traces by theirs. */
  readonly producerGroup?: string
}

/**
 * The internal producer of each client instance (`impl/factory/MQClientInstance.java#defaultMQProducer`): its group is
 * in every heartbeat. `Admin` sends with it, and so do consumers: their trace records, and the retry copies that a
 * broker refuses to send back.
 */
export class InnerProducer implements ProducerInner {
  readonly #instance: ClientInstance
  /** Created by the first send, which most clients never make. */
  #table: PublishTable | undefined
  /** By producer group. */
  readonly #senders = new Map<string, Sender>()
  #priorities: PriorityTopics | undefined

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  publishTopics(): Iterable<string> {
    return this.#table?.publishTopics() ?? []
  }

  /** A member has left, and may have been the only one to need a topic. The next send looks its topic up again. */
  forgetTopics(): void {
    this.#table?.forget()
  }

  forgetIdleTopics(isMissing: (topic: string) => boolean): void {
    this.#table?.forgetIdleTopics(isMissing)
  }

  isPublishTopicNeedUpdate(topic: string): boolean {
    return this.#table?.isPublishTopicNeedUpdate(topic) ?? false
  }

  updateTopicRoute(topic: string, route: TopicRouteData): void {
    this.#table?.updateTopicRoute(topic, route)
  }

  /** Fails the sends that wait for an unavailable broker. */
  stop(): void {
    for (const sender of this.#senders.values()) void sender.drained()
  }

  /**
   * Sends a message, in up to three attempts. Like any producer, it waits while no broker is reachable.
   *
   * @returns the `offsetMsgId` of the stored message
   * @throws the failure of the last attempt; RouteError when the topic has no queue
   */
  async send(
    topic: string,
    message: InnerMessage,
    {
      mq,
      keepsFirstQueue = false,
      bulk,
      brokerName,
      checksPriority,
      producerGroup = CLIENT_INNER_PRODUCER_GROUP
    }: InnerPlace = {}
  ): Promise<string> {
    const sender = this.#senders.get(producerGroup) ?? this.#addSender(producerGroup)
    const { reconsumeTimes, maxReconsumeTimes, retryAgeMs, copyId } = message
    const content = contentOf(topic, message)
    const chooseFirst = (info: TopicPublishInfo) =>
      info.messageQueues.some(each => each.brokerName === brokerName) ? info.selectOn(brokerName!) : undefined
    const plan = SendPlan.of({
      mq,
      keepsFirstQueue,
      bulk,
      unusualFields: { reconsumeTimes, maxReconsumeTimes, retryAgeMs, copyId },
      keepsPriority: checksPriority && content.priority !== undefined ? this.#hasPriorities(sender, topic) : undefined,
      chooseFirst
    })
    try {
      return (await sender.send(content, plan))!.offsetMsgId
    } catch (error) {
      sender.table.forget(topic)
      throw error instanceof SendError ? error.cause : error
    }
  }

  #addSender(producerGroup: string): Sender {
    const settings = { ...INNER_SEND_SETTINGS, producerGroup, unitMode: this.#instance.config.unitMode }
    this.#table ??= new PublishTable(this.#instance, settings)
    const sender = new Sender(this.#instance, settings, this.#table, new BackPressure())
    this.#senders.set(producerGroup, sender)
    return sender
  }

  async #hasPriorities(sender: Sender, topic: string): Promise<boolean> {
    const check = (this.#priorities ??= new PriorityTopics(sender)).check(topic)
    if (check.kind === undefined) await check.pending
    return check.kind === undefined || check.kind === 'priority'
  }
}

function contentOf(topic: string, message: InnerMessage): SendContent {
  const given = contentOfEntry({ ...message, topic, once: false, reply: false, compress: false }, UNUSED_ID, false)
  // A failed message keeps the properties of its original, but they decide nothing about its queue.
  const unplaced = { timer: false, liteTopic: undefined, orderingKey: undefined, priority: undefined }
  const content = holdsFailedMessages(topic) ? given.with(unplaced) : given
  if (content.bodyBytes < COMPRESS_FROM_BYTES || !isReadable(content)) return content
  // A received body was decompressed, and may fit the broker's `maxMessageSize` only if it is compressed again.
  const type = COMPRESSION_TYPE_FLAGS[compressionTypeOf(content.sysFlag)]
  return content.with({
    compress: true,
    sysFlag: (content.sysFlag & ~COMPRESSION_FLAGS) | MessageSysFlag.COMPRESSED | type
  })
}
