import { CLIENT_OPTIONS, impliedNamespace } from '../../client/client-config.js'
import { wrapNamespace } from '../../client/namespace.js'
import { ConfigError } from '../../errors.js'
import type { OptionsInput, OptionsOf } from '../../options.js'
import { bool, int, readOptions, timeMs } from '../../options.js'
import { TRACE_OPTIONS } from '../../trace/options.js'
import type { MemberConfig } from '../config/options.js'
import { PUSH_CONSUMER_OPTIONS } from '../config/options.js'
import type { DeserializerOption } from '../config/deserializer.js'

/**
 * Options that only a lite pull consumer has (`client/consumer/DefaultLitePullConsumer.java`). Two of Java's are not among them: pulls need
 * no threads here (`pullThreadNums`), and Java itself does not use `consumerPullTimeoutMillis`.
 */
const OWN_OPTIONS = {
  /**
   * The name of the consumer group. Its members share the messages, and all of them subscribe to the same. Required.
   */
  consumerGroup: PUSH_CONSUMER_OPTIONS.consumerGroup,
  /**
   * `'CLUSTERING'`: the members of the group share the messages. `'BROADCASTING'`: each member gets all of them.
   * @default 'CLUSTERING'
   */
  messageModel: PUSH_CONSUMER_OPTIONS.messageModel,
  /**
   * Where a new group begins to read a queue: at its end, at its beginning (`'CONSUME_FROM_FIRST_OFFSET'`) or at a time
   * (`'CONSUME_FROM_TIMESTAMP'`). A group that has an offset goes on there.
   * @default 'CONSUME_FROM_LAST_OFFSET'
   */
  consumeFromWhere: PUSH_CONSUMER_OPTIONS.consumeFromWhere,
  /**
   * The time for `'CONSUME_FROM_TIMESTAMP'`: a Date, milliseconds since 1970, or Java's `yyyyMMddHHmmss` in local time.
   * @default half an hour before the consumer is made
   */
  consumeTimestamp: PUSH_CONSUMER_OPTIONS.consumeTimestamp,
  /** Decides which member of the group reads which queue. @default `allocateMessageQueueAveragely` */
  allocateMessageQueueStrategy: PUSH_CONSUMER_OPTIONS.allocateMessageQueueStrategy,
  /** The consumer calls it whenever this member has got other queues, but not for those of `assign()`. @default none */
  messageQueueListener: PUSH_CONSUMER_OPTIONS.messageQueueListener,
  /**
   * Keeps the offsets of the group in a place of your own, such as a database.
   * @default none: the brokers keep them, with `'BROADCASTING'` a file does
   */
  offsetStore: PUSH_CONSUMER_OPTIONS.offsetStore,
  /** Turns message bodies into values, as for a `PushConsumer`. @default none: messages have only their `body` */
  deserializer: PUSH_CONSUMER_OPTIONS.deserializer,
  /**
   * What happens to a message that the `deserializer` cannot read, besides the report. `deadLetter`: it is a dead
   * letter at once (with `BROADCASTING` it is dropped). `skip`: nobody gets it. `fail`: the program gets it, and
   * reading its `value` throws. @default 'deadLetter'
   */
  whenUnreadable: PUSH_CONSUMER_OPTIONS.whenUnreadable,
  /**
   * Whether the consumer commits what was acknowledged by itself. The next `poll()` acknowledges what the last one gave, and a loop its
   * message when it asks for the next. With false only `commit()` moves the offsets of the group.
   * @default true
   */
  autoCommit: bool(true),
  /**
   * With `autoCommit` the consumer stores its offsets at least this often, in milliseconds; `persistConsumerOffsetInterval` may say more often.
   * @default 5000
   */
  autoCommitIntervalMillis: timeMs(5_000, 1_000),
  /** Time that `poll()` waits for messages when its caller does not say, in milliseconds. @default 5000 */
  pollTimeoutMillis: timeMs(5_000, 0),
  /** How many messages a pull brings at most, and how many `poll()` gives. @default 10 */
  pullBatchSize: int(10, 1, 1_024),
  /** The consumer stops pulling while more messages than this, of all queues that are not paused, wait for the program. @default 10000 */
  pullThresholdForAll: int(10_000, 1),
  /** The consumer stops pulling from a queue while it holds more messages of it than this. @default 1000 */
  pullThresholdForQueue: PUSH_CONSUMER_OPTIONS.pullThresholdForQueue,
  /** The consumer stops pulling from a queue while it holds more MiB of it than this. @default 100 */
  pullThresholdSizeForQueue: PUSH_CONSUMER_OPTIONS.pullThresholdSizeForQueue,
  /**
   * The consumer stops pulling from a queue while the offsets of its messages that are not acknowledged are further apart than this.
   * @default 2000
   */
  consumeMaxSpan: int(2_000, 1, 65_535),
  /** Time that a broker may hold a pull that finds no messages, in milliseconds. @default 20000 */
  brokerSuspendMaxTimeMillis: timeMs(20_000, 1),
  /** Time that the answer to a pull may take, in milliseconds; more than `brokerSuspendMaxTimeMillis`. @default 30000 */
  consumerTimeoutMillisWhenSuspend: timeMs(30_000, 1),
  /** Pause after a pull that failed, in milliseconds. @default 1000 */
  pullTimeDelayMillsWhenException: PUSH_CONSUMER_OPTIONS.pullTimeDelayMillsWhenException,
  /**
   * How often the consumer looks at the topics that `registerTopicMessageQueueChangeListener()` names, in milliseconds.
   * @default 30000
   */
  topicMetadataCheckIntervalMillis: timeMs(30_000, 10),
  /**
   * With `'BROADCASTING'` the consumer keeps its offsets here, in `<clientId>/<consumerGroup>/offsets.json`.
   * @default `.rocketmq_offsets` in the home directory
   */
  localOffsetStoreDir: PUSH_CONSUMER_OPTIONS.localOffsetStoreDir,
  /** Time that `shutdown()` waits for loops that work on a message, in milliseconds. @default 30000 */
  awaitTerminationMillisWhenShutdown: PUSH_CONSUMER_OPTIONS.awaitTerminationMillisWhenShutdown
}

/** All options of it. The type has names because tsc drops the docstrings of a table that another file spreads. */
export const LITE_PULL_CONSUMER_OPTIONS: typeof CLIENT_OPTIONS & typeof TRACE_OPTIONS & typeof OWN_OPTIONS = {
  ...CLIENT_OPTIONS,
  ...TRACE_OPTIONS,
  ...OWN_OPTIONS
}

/** What a lite pull consumer is made from. @interface */
export type LitePullConsumerOptions<Value = unknown> = Omit<
  OptionsInput<typeof LITE_PULL_CONSUMER_OPTIONS>,
  'deserializer'
> &
  DeserializerOption<Value> & { consumerGroup: string }
/** The checked values of {@link LITE_PULL_CONSUMER_OPTIONS}. */
export type LitePullConsumerConfig = OptionsOf<typeof LITE_PULL_CONSUMER_OPTIONS>

/** Checks the options, and puts the group into its namespace. @throws ConfigError */
export function readLitePullConsumerOptions(given: LitePullConsumerOptions): LitePullConsumerConfig {
  const config = readOptions('LitePullConsumer', LITE_PULL_CONSUMER_OPTIONS, given)
  const { brokerSuspendMaxTimeMillis, consumerTimeoutMillisWhenSuspend, consumerGroup } = config
  if (consumerTimeoutMillisWhenSuspend < brokerSuspendMaxTimeMillis) {
    throw new ConfigError(
      `option consumerTimeoutMillisWhenSuspend (${consumerTimeoutMillisWhenSuspend}) must not be less than ` +
        `brokerSuspendMaxTimeMillis (${brokerSuspendMaxTimeMillis}): pulls would time out while brokers hold them`
    )
  }
  const { namespace = impliedNamespace(config) } = config
  if (namespace === undefined || consumerGroup === '') return config
  return Object.freeze({ ...config, namespace, consumerGroup: wrapNamespace(namespace, consumerGroup) })
}

/** What the member of the group needs. Each pull says what the consumer subscribes to, as there may be no heartbeat that does. */
export function memberConfigOf(config: LitePullConsumerConfig): MemberConfig {
  return {
    ...readOptions('PushConsumer', PUSH_CONSUMER_OPTIONS),
    ...config,
    postSubscriptionWhenPull: true
  }
}
