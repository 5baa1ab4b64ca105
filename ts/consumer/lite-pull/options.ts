import { CLIENT_OPTIONS, impliedNamespace } from '../../client/client-config.js'
import { wrapNamespace } from '../../client/namespace.js'
import { ConfigError } from '../../errors.js'
import type { OptionsInput, OptionsOf } from '../../options.js'
import { bool, int, readOptions, timeMs } from '../../options.js'
import { TRACE_OPTIONS } from '../../trace/options.js'
import { PUSH_CONSUMER_OPTIONS, checkQueueOptions } from '../config/options.js'
import type { DeserializerOption } from '../config/deserializer.js'

/**
 * The options that only a lite pull consumer has (`client/consumer/DefaultLitePullConsumer.java`). Java's
 * `pullThreadNums` is not needed, and Java itself ignores `consumerPullTimeoutMillis`.
 */
const OWN_OPTIONS = {
  /** The consumer group. Its members share the messages, and should have the same filter on a topic. Required. */
  consumerGroup: PUSH_CONSUMER_OPTIONS.consumerGroup,
  /**
   * `'CLUSTERING'`: each message goes to one member of the group. `'BROADCASTING'`: every member gets every message.
   * @default 'CLUSTERING'
   */
  messageModel: PUSH_CONSUMER_OPTIONS.messageModel,
  /**
   * Where a new group starts in each queue: at its declaration or else at the end (`'CONSUME_FROM_LAST_OFFSET'`), at the
   * beginning (`'CONSUME_FROM_FIRST_OFFSET'`) or at a time (`'CONSUME_FROM_TIMESTAMP'`). Ignored once a member has
   * started in the topic.
   * @default 'CONSUME_FROM_LAST_OFFSET'
   */
  consumeFromWhere: PUSH_CONSUMER_OPTIONS.consumeFromWhere,
  /**
   * The start time for `'CONSUME_FROM_TIMESTAMP'`: a Date, milliseconds since the epoch, or Java's `yyyyMMddHHmmss` in
   * local time.
   * @default 30 minutes before the consumer starts
   */
  consumeTimestamp: PUSH_CONSUMER_OPTIONS.consumeTimestamp,
  /** Assigns queues to the members of the group. @default `allocateMessageQueueAveragely` */
  allocateMessageQueueStrategy: PUSH_CONSUMER_OPTIONS.allocateMessageQueueStrategy,
  /** Called when a rebalance changes this member's queues. `assign()` does not call it. @default none */
  messageQueueListener: PUSH_CONSUMER_OPTIONS.messageQueueListener,
  /**
   * Stores the group's offsets in your own storage, such as a database.
   * @default the brokers, or a local file with `'BROADCASTING'`
   */
  offsetStore: PUSH_CONSUMER_OPTIONS.offsetStore,
  /** Parses each body into `message.value`, as for a `PushConsumer`. @default none */
  deserializer: PUSH_CONSUMER_OPTIONS.deserializer,
  /**
   * What to do with a message that the `deserializer` rejects, besides reporting it. `'deadLetter'` dead-letters it
   * immediately (with `'BROADCASTING'` it is dropped). `'skip'` drops it. `'fail'` delivers it, and reading its
   * `value` throws.
   * @default 'deadLetter'
   */
  whenUnreadable: PUSH_CONSUMER_OPTIONS.whenUnreadable,
  /**
   * Whether the error passed to `sendMessageBack()` is stored as `message.failure`. A function can redact it.
   * @default true
   */
  recordFailure: PUSH_CONSUMER_OPTIONS.recordFailure,
  /**
   * Commits acknowledged messages automatically. A `poll()` acknowledges the previous batch, and a loop acknowledges a
   * message when it asks for the next. With false, only `commit()` moves the group's offsets.
   * @default true
   */
  autoCommit: bool(true),
  /**
   * The maximum interval between automatic commits, in milliseconds. A shorter `persistConsumerOffsetInterval` takes
   * precedence.
   * @default 5000
   */
  autoCommitIntervalMillis: timeMs(5_000, 1_000),
  /** The default timeout of `poll()`, in milliseconds. @default 5000 */
  pollTimeoutMillis: timeMs(5_000, 0),
  /**
   * The maximum number of messages in the result of `poll()`, and in a pull. Unless this is set, pulls grow to 512
   * while the consumer is behind. @default 10
   */
  pullBatchSize: int(10, 1, 1_024),
  /**
   * While more than this many messages are buffered in all unpaused queues, only queues that hold none are pulled.
   * @default 10000
   */
  pullThresholdForAll: int(10_000, 1),
  /** Pulling from a queue pauses while more than this many of its messages are buffered. @default 1000 */
  pullThresholdForQueue: PUSH_CONSUMER_OPTIONS.pullThresholdForQueue,
  /** Pulling from a queue pauses while its responses with unfinished messages take more than this many MiB, decompressed. @default 100 */
  pullThresholdSizeForQueue: PUSH_CONSUMER_OPTIONS.pullThresholdSizeForQueue,
  /** Pulling from a queue pauses while the offsets of its unacknowledged messages span more than this. @default 2000 */
  consumeMaxSpan: int(2_000, 1, 65_535),
  /** How long a broker may hold a pull request that finds no messages, in milliseconds. @default 20000 */
  brokerSuspendMaxTimeMillis: timeMs(20_000, 1),
  /** The timeout of a pull request, in milliseconds; at least `brokerSuspendMaxTimeMillis`. @default 30000 */
  consumerTimeoutMillisWhenSuspend: timeMs(30_000, 1),
  /** The delay after a failed pull request, in milliseconds. @default 1000 */
  pullTimeDelayMillsWhenException: PUSH_CONSUMER_OPTIONS.pullTimeDelayMillsWhenException,
  /**
   * How often the topics passed to `registerTopicMessageQueueChangeListener()` are checked, in milliseconds.
   * @default 30000
   */
  topicMetadataCheckIntervalMillis: timeMs(30_000, 10),
  /**
   * With `'BROADCASTING'`, offsets are stored in `<clientId>/<consumerGroup>/offsets.json` under this directory.
   * @default `.rocketmq_offsets` in the home directory
   */
  localOffsetStoreDir: PUSH_CONSUMER_OPTIONS.localOffsetStoreDir,
  /**
   * How long `shutdown()` waits for loops that are processing a message, in milliseconds. The member waits as long for
   * acknowledgements before it hands a queue to another member, but at least 250 ms.
   * @default 30000
   */
  awaitTerminationMillisWhenShutdown: PUSH_CONSUMER_OPTIONS.awaitTerminationMillisWhenShutdown
}

/** All options of a lite pull consumer. The type is spelt out because tsc drops the docstrings of a spread table. */
export const LITE_PULL_CONSUMER_OPTIONS: typeof CLIENT_OPTIONS & typeof TRACE_OPTIONS & typeof OWN_OPTIONS = {
  ...CLIENT_OPTIONS,
  ...TRACE_OPTIONS,
  ...OWN_OPTIONS
}

/** The options of a `LitePullConsumer`. @interface */
export type LitePullConsumerOptions<Value = unknown> = Omit<
  OptionsInput<typeof LITE_PULL_CONSUMER_OPTIONS>,
  'deserializer'
> &
  DeserializerOption<Value> & { consumerGroup: string }
/**
 * The checked values of {@link LITE_PULL_CONSUMER_OPTIONS}.
 *
 * @group Supporting types, not for direct use
 */
export type LitePullConsumerConfig = OptionsOf<typeof LITE_PULL_CONSUMER_OPTIONS>

/** Validates the options, and adds the namespace to the group. @throws ConfigError */
export function readLitePullConsumerOptions(given: LitePullConsumerOptions): LitePullConsumerConfig {
  const config = readOptions('LitePullConsumer', LITE_PULL_CONSUMER_OPTIONS, given)
  checkQueueOptions(config)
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
