import { homedir } from 'node:os'
import { join } from 'node:path'
import { CLIENT_OPTIONS, impliedNamespace } from '../../client/client-config.js'
import { ConsumeFromWhere, MessageModel } from '../../client/heartbeat.js'
import { wrapNamespace } from '../../client/namespace.js'
import { ConfigError, quoted } from '../../errors.js'
import type { OptionsInput, OptionsOf } from '../../options.js'
import { MAX_TIMER_MS, bool, custom, int, timeMs, oneOf, optionalFunction, readOptions, str } from '../../options.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { Deserializer } from '../../message/serializer.js'
import { TRACE_OPTIONS } from '../../trace/options.js'
import type { DeserializerOption, StandardSchema } from './deserializer.js'
import { parseDeserializer } from './deserializer.js'
import type { OffsetStorage } from './offset-storage.js'
import { allocateMessageQueueAveragely } from '../allocation/averagely.js'
import type { AllocateMessageQueueStrategy } from '../allocation/strategy.js'
import type { RetryOptions } from './retry.js'
import { parseRetry } from './retry.js'

/** The longest time a timer can wait, in minutes. */
const MAX_CONSUME_TIMEOUT = Math.floor(MAX_TIMER_MS / 60_000)

/**
 * Called when this member has got other queues of a topic (`client/consumer/MessageQueueListener.java`). `mqAll` are
 * all queues of the topic, `mqAssigned` those of this member.
 */
export type MessageQueueListener = (
  topic: string,
  mqAll: readonly MessageQueue[],
  mqAssigned: readonly MessageQueue[]
) => void

/** Options that only a push consumer has (`client/consumer/DefaultMQPushConsumer.java`). Times are milliseconds. */
const OWN_OPTIONS = {
  /**
   * The name of the consumer group. Its members share the messages, and all of them subscribe to the same. Required.
   */
  consumerGroup: str(''),
  /**
   * `'CLUSTERING'`: the members of the group share the messages. `'BROADCASTING'`: each member gets all of them.
   * @default 'CLUSTERING'
   */
  messageModel: oneOf([MessageModel.CLUSTERING, MessageModel.BROADCASTING], MessageModel.CLUSTERING),
  /**
   * Where a new group begins to read a queue: at its end, at its beginning (`'CONSUME_FROM_FIRST_OFFSET'`) or at a time
   * (`'CONSUME_FROM_TIMESTAMP'`). A group that has an offset goes on there.
   * @default 'CONSUME_FROM_LAST_OFFSET'
   */
  consumeFromWhere: oneOf(
    [
      ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET,
      ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET,
      ConsumeFromWhere.CONSUME_FROM_TIMESTAMP
    ],
    ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET
  ),
  /**
   * The time for `'CONSUME_FROM_TIMESTAMP'`: a Date, milliseconds since 1970, or Java's `yyyyMMddHHmmss` in local time.
   * @default half an hour before the consumer is made
   */
  consumeTimestamp: custom<number | undefined, Date | number | string>(undefined, parseTime),
  /** Decides which member of the group reads which queue. @default `allocateMessageQueueAveragely` */
  allocateMessageQueueStrategy: custom<AllocateMessageQueueStrategy, AllocateMessageQueueStrategy>(
    allocateMessageQueueAveragely,
    (key, given) => {
      if (typeof given.allocate !== 'function') throw new ConfigError(`option ${key} must have a method allocate`)
      return given
    }
  ),
  /** The consumer calls it whenever this member has got other queues. @default none */
  messageQueueListener: optionalFunction<MessageQueueListener>(),
  /**
   * Keeps the offsets of the group in a place of your own, such as a database.
   * @default none: the brokers keep them, with `'BROADCASTING'` a file does
   */
  offsetStore: custom<OffsetStorage | undefined, OffsetStorage>(undefined, (key, given) => {
    if (typeof given?.readOffset === 'function' && typeof given.persist === 'function') return given
    throw new ConfigError(`option ${key} must have the methods readOffset and persist`)
  }),
  /**
   * Turns message bodies into values, which messages have as `value`. Take `jsonSerializer<Order>()`, or a schema of
   * zod or another library that follows Standard Schema. @default none: messages have only their `body`
   */
  deserializer: custom<Deserializer<unknown> | undefined, Deserializer<unknown> | StandardSchema<unknown>>(
    undefined,
    parseDeserializer
  ),
  /**
   * What happens to a message that the `deserializer` cannot read, besides the report. `deadLetter`: it is a dead
   * letter at once (with `BROADCASTING` it is dropped). `skip`: nobody gets it. `fail`: the listener gets it, and
   * reading its `value` throws. @default 'deadLetter'
   */
  whenUnreadable: oneOf(['deadLetter', 'skip', 'fail'], 'deadLetter'),
  /** How many calls of the listener are in flight at once. @default 20 */
  consumeThreadMax: int(20, 1, 1_000),
  /** How many messages a call of the listener gets at most. @default 1 */
  consumeMessageBatchMaxSize: int(1, 1, 1_024),
  /**
   * Time that a call of the listener may take, in minutes. After it the messages count as failed and come again,
   * another call takes its place, and the consumer reports a `ConsumeTimeoutError`. An orderly call is only reported.
   * @default 15
   */
  consumeTimeout: custom<number, number>(15, (key, given) => {
    if (typeof given === 'number' && given > 0 && given <= MAX_CONSUME_TIMEOUT) return given
    throw new ConfigError(
      `option ${key} must be a number of minutes above 0, at most ${MAX_CONSUME_TIMEOUT}, not ${String(given)}`
    )
  }),
  /**
   * How long a queue waits after an orderly listener failed, in milliseconds, from 10 to 30000. Then the same messages
   * come again. The context of a call can set another time. @default 1000
   */
  suspendCurrentQueueTimeMillis: int(1_000, 10, 30_000),
  /**
   * The consumer stops pulling from a queue while the offsets of its unfinished messages are further apart than this.
   * @default 2000
   */
  consumeConcurrentlyMaxSpan: int(2_000, 1, 65_535),
  /** The consumer stops pulling from a queue while it holds more messages of it than this. @default 1000 */
  pullThresholdForQueue: int(1_000, 1, 65_535),
  /** The consumer stops pulling from a queue while it holds more MiB of it than this. @default 100 */
  pullThresholdSizeForQueue: int(100, 1, 1_024),
  /** Like `pullThresholdForQueue`, for all queues of the consumer together; −1 sets no such limit. @default -1 */
  pullThresholdForTopic: int(-1, -1, 6_553_500),
  /** Like `pullThresholdSizeForQueue`, for all queues of the consumer together; −1 sets no such limit. @default -1 */
  pullThresholdSizeForTopic: int(-1, -1, 102_400),
  /** Pause between a pull that found messages and the next one, in milliseconds. @default 0 */
  pullInterval: int(0, 0, 65_535),
  /** How many messages a pull brings at most. @default 32 */
  pullBatchSize: int(32, 1, 1_024),
  /** How many bytes a pull brings at most, from brokers that know this limit. @default 262144 */
  pullBatchSizeInBytes: int(256 * 1024, 1),
  /** Each pull says what the consumer subscribes to, not the heartbeats alone. @default false */
  postSubscriptionWhenPull: bool(false),
  /**
   * How often a message that failed comes again before it goes to the dead letter queue; −1 stands for the
   * group's `retryMaxTimes` on the broker (16 unless changed), and for no limit with an orderly listener.
   * @default -1
   */
  maxReconsumeTimes: int(-1, -1, 1_000_000),
  /**
   * How often and when messages come again after the listener failed, such as `{ attempts: 5, backoff: 10_000 }`.
   * `attempts` counts the first delivery too.
   * @default as `maxReconsumeTimes` says, after delays that grow
   */
  retry: custom<RetryOptions, RetryOptions>({}, parseRetry),
  /** Pause after a pull that failed, in milliseconds. @default 1000 */
  pullTimeDelayMillsWhenException: timeMs(1_000, 1),
  /**
   * With `'BROADCASTING'` the consumer keeps its offsets here, in `<clientId>/<consumerGroup>/offsets.json`.
   * @default `.rocketmq_offsets` in the home directory
   */
  localOffsetStoreDir: str(join(homedir(), '.rocketmq_offsets')),
  /** Time that `shutdown()` waits for the listener, in milliseconds. Java does not wait by default. @default 30000 */
  awaitTerminationMillisWhenShutdown: int(30_000, 0)
}

/** All options of a push consumer. The type has names because tsc drops the docstrings of a table that another file spreads. */
export const PUSH_CONSUMER_OPTIONS: typeof CLIENT_OPTIONS & typeof TRACE_OPTIONS & typeof OWN_OPTIONS = {
  ...CLIENT_OPTIONS,
  ...TRACE_OPTIONS,
  ...OWN_OPTIONS
}

/** The options of a `PushConsumer`. @interface */
export type PushConsumerOptions<Value = unknown> = Omit<OptionsInput<typeof PUSH_CONSUMER_OPTIONS>, 'deserializer'> &
  DeserializerOption<Value> & { consumerGroup: string }
/** An alias of {@link PushConsumerOptions}. */
export type PushConsumerInit<Value = unknown> = PushConsumerOptions<Value>

/** The checked values of {@link PUSH_CONSUMER_OPTIONS}. */
export type PushConsumerConfig = OptionsOf<typeof PUSH_CONSUMER_OPTIONS>
/** Those of them that any member of a group goes by, whatever becomes of its messages. */
export type MemberConfig = Omit<PushConsumerConfig, keyof typeof TRACE_OPTIONS | ListenerOption> & {
  readonly brokerSuspendMaxTimeMillis?: number
  readonly consumerTimeoutMillisWhenSuspend?: number
}
type ListenerOption =
  | 'consumeThreadMax'
  | 'consumeMessageBatchMaxSize'
  | 'suspendCurrentQueueTimeMillis'
  | 'retry'
  | 'deserializer'
  | 'whenUnreadable'

/** Checks the options, and puts the group into its namespace (`client/consumer/DefaultMQPushConsumer.java#start`). */
export function readPushConsumerOptions(given: PushConsumerOptions): PushConsumerConfig {
  const config = readOptions('PushConsumer', PUSH_CONSUMER_OPTIONS, given)
  const { namespace = impliedNamespace(config), consumerGroup } = config
  const { attempts } = config.retry
  if (attempts !== undefined && config.maxReconsumeTimes >= 0) {
    throw new ConfigError('options retry.attempts and maxReconsumeTimes say the same: give one of them')
  }
  return Object.freeze({
    ...config,
    namespace,
    consumerGroup: consumerGroup === '' ? '' : wrapNamespace(namespace, consumerGroup),
    maxReconsumeTimes: attempts === undefined ? config.maxReconsumeTimes : attempts - 1
  })
}

function parseTime(key: string, given: Date | number | string): number {
  const parts = typeof given === 'string' ? /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)$/.exec(given) : null
  const time =
    parts === null
      ? Number(typeof given === 'string' ? NaN : given)
      : new Date(+parts[1]!, +parts[2]! - 1, +parts[3]!, +parts[4]!, +parts[5]!, +parts[6]!).getTime()
  if (!Number.isFinite(time) || time < 0) {
    throw new ConfigError(`option ${key} must be a Date, milliseconds or yyyyMMddHHmmss, not ${quoted(given)}`)
  }
  return time
}
