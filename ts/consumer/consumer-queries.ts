import type Long from 'long'
import { checkedSignal } from '../abort-listeners.js'
import { checkOptions, signalIn } from '../call-options.js'
import { queueWithNamespace, queueWithoutNamespace, wrapNamespace } from '../client/namespace.js'
import { checkQueue, fetchSubscribeQueues, maxOffset, minOffset, searchOffset } from '../client/queue-queries.js'
import { findMessage, findMessagesByKey } from '../client/stored-messages.js'
import { checkTopic } from '../client/validators.js'
import { checkOptionNames } from '../options.js'
import type { MessageExt } from '../message/message-ext.js'
import type { MessageQueue } from '../message/message-queue.js'
import type { AnyTopic, NameOr } from '../message/typed-topic.js'
import { nameOf } from '../message/typed-topic.js'
import { type TimeLike, epochMs } from '../time.js'
import type { PushConsumerConfig } from './config/options.js'
import { GroupConsumer } from './member/group-consumer.js'
import type { GroupMember } from './member/group-member.js'
import { messageWithoutNamespace } from './queues/pull-task.js'

/** Options of `queryMessage()`. */
export interface QueryMessageOptions {
  /** Returns only the newest this many of each broker. @default 32 */
  readonly maxNum?: number
  /** Only messages that were stored at this time or later. @default no limit */
  readonly begin?: TimeLike
  /** Only messages that were stored at this time or earlier. @default no limit */
  readonly end?: TimeLike
  readonly signal?: AbortSignal
}

/**
 * Queries about queues and stored messages (`client/MQAdmin.java`).
 *
 * @group Supporting types, not for direct use
 */
export abstract class ConsumerQueries extends GroupConsumer<PushConsumerConfig> {
  /** @throws ClientStateError if the consumer is not running */
  protected abstract running(): GroupMember

  /**
   * Fetches the readable queues of a topic from a name server.
   *
   * @throws RouteError if there are none
   */
  async fetchSubscribeMessageQueues<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    options: { signal?: AbortSignal } = {}
  ): Promise<MessageQueue[]> {
    checkTopic(nameOf(topic))
    const { instance, config } = this.running()
    const queues = await fetchSubscribeQueues(
      instance,
      wrapNamespace(config.namespace, nameOf(topic)),
      signalIn('fetchSubscribeMessageQueues()', options)
    )
    return queues.map(mq => queueWithoutNamespace(config.namespace, mq))
  }

  /** Returns the first offset of a queue that was stored at or after a time. @throws as {@link maxOffset} */
  async searchOffset(mq: MessageQueue, time: TimeLike, options: { signal?: AbortSignal } = {}): Promise<Long> {
    return searchOffset(this.running().instance, this.#onWire(mq), time, signalIn('searchOffset()', options))
  }

  /**
   * Returns the offset that the next message of a queue will get.
   *
   * @throws RouteError if no broker has the queue
   * @throws BrokerError, ConnectionError, TimeoutError, AbortedError, ClientStateError
   */
  async maxOffset(mq: MessageQueue, options: { signal?: AbortSignal } = {}): Promise<Long> {
    return maxOffset(this.running().instance, this.#onWire(mq), signalIn('maxOffset()', options))
  }

  /** Returns the offset of the oldest message that a queue still has. @throws as {@link maxOffset} */
  async minOffset(mq: MessageQueue, options: { signal?: AbortSignal } = {}): Promise<Long> {
    return minOffset(this.running().instance, this.#onWire(mq), signalIn('minOffset()', options))
  }

  /**
   * Looks up a stored message, and returns undefined if there is none.
   *
   * @param msgId its `msgId` or `offsetMsgId`
   * @throws as {@link maxOffset}
   */
  async viewMessage<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    msgId: string,
    options: { signal?: AbortSignal } = {}
  ): Promise<MessageExt | undefined> {
    const { instance, config } = this.running()
    const found = await findMessage(
      instance,
      wrapNamespace(config.namespace, nameOf(topic)),
      msgId,
      signalIn('viewMessage()', options)
    )
    return found && messageWithoutNamespace(found, config.namespace)
  }

  /**
   * Finds the stored messages that have this key among their `keys`, the oldest first.
   *
   * @throws as {@link maxOffset}
   */
  async queryMessage<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    key: string,
    options: QueryMessageOptions = {}
  ): Promise<MessageExt[]> {
    const { instance, config } = this.running()
    checkOptions('queryMessage()', '{ maxNum, begin, end }', options)
    checkOptionNames('queryMessage()', { maxNum: true, begin: true, end: true, signal: true }, options)
    const { maxNum = 32, begin = 0, end = Number.MAX_SAFE_INTEGER, signal } = options
    const query = { key, maxNum, beginTimestamp: epochMs('begin', begin), endTimestamp: epochMs('end', end) }
    const found = await findMessagesByKey(
      instance,
      wrapNamespace(config.namespace, nameOf(topic)),
      query,
      checkedSignal(signal)
    )
    return found.map(message => messageWithoutNamespace(message, config.namespace))
  }

  /** @throws InvalidArgumentError if the argument is not a queue */
  #onWire(mq: MessageQueue): MessageQueue {
    return queueWithNamespace(this.running().config.namespace, checkQueue(mq))
  }
}
