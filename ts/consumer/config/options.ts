import { join } from 'node:path'
import { CLIENT_OPTIONS, impliedNamespace } from '../../client/client-config.js'
import { ConsumeFromWhere, MessageModel } from '../../client/heartbeat.js'
import { wrapNamespace } from '../../client/namespace.js'
import { ConfigError, quoted, toError } from '../../errors.js'
import { homeDirectory } from '../../home-directory.js'
import type { OptionsInput, OptionsOf } from '../../options.js'
import { MAX_TIMER_MS, bool, custom, int, timeMs, oneOf, optionalFunction, readOptions, str } from '../../options.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { Deserializer } from '../../message/serializer.js'
import { pathOf } from '../../paths.js'
import { type TimeLike, epochMs, parseTime } from '../../time.js'
import { TRACE_OPTIONS } from '../../trace/options.js'
import type { StandardSchema } from '../../message/schema.js'
import type { DeserializerOf, DeserializerOption } from './deserializer.js'
import { parseDeserializer } from './deserializer.js'
import type { OffsetStorage } from './offset-storage.js'
import { allocateMessageQueueAveragely } from '../allocation/averagely.js'
import type { AllocateMessageQueueStrategy } from '../allocation/strategy.js'
import type { RetryOptions } from './retry.js'
import { parseRetry } from './retry.js'
import type { RateLimit, RateLimitOptions } from './rate-limit.js'
import { parseRateLimit } from './rate-limit.js'
import type { FailureRedactor } from './record-failure.js'
import { parseRecordFailure } from './record-failure.js'
import { checkSynchronous } from './synchronous.js'

export const CATCH_UP_BATCH_SIZE = 512

/** The longest time a timer can wait, in minutes. */
const MAX_CONSUME_TIMEOUT = Math.floor(MAX_TIMER_MS / 60_000)

/** The longest invisible time that Apache's proxy accepts: 12 hours. */
export const MAX_INVISIBLE_TIME_MS = 43_200_000

/**
 * Called when this member's assigned queues of a topic change (`client/consumer/MessageQueueListener.java`). `mqAll`
 * has all queues of the topic, and `mqAssigned` those of this member.
 */
export type MessageQueueListener = (
  topic: string,
  mqAll: readonly MessageQueue[],
  mqAssigned: readonly MessageQueue[]
) => void

/** Options that only a push consumer has (`client/consumer/DefaultMQPushConsumer.java`). Times are milliseconds. */
const OWN_OPTIONS = {
  /** The consumer group. Its members share the messages, and should have the same filter on a topic. Required. */
  consumerGroup: str(''),
  /**
   * `'CLUSTERING'`: each message goes to one member of the group. `'BROADCASTING'`: every member gets every message.
   * @default 'CLUSTERING'
   */
  messageModel: oneOf([MessageModel.CLUSTERING, MessageModel.BROADCASTING], MessageModel.CLUSTERING),
  /**
   * `'PULL'`: each queue is assigned to one member. `'POP'`: all members take messages from all queues, as their workers
   * become free. POP needs RocketMQ 5 or this package's broker, and does not preserve order.
   * @default 'PULL'
   */
  consumeMode: oneOf(['PULL', 'POP'], 'PULL'),
  /**
   * In POP mode, how long a received message is hidden from other members, in milliseconds, from 1000 to 43200000. It is
   * renewed while the listener runs, so it only decides how soon the messages of a crashed consumer are redelivered.
   * @default 30000
   */
  invisibleTimeMs: int(30_000, 1_000, MAX_INVISIBLE_TIME_MS),
  /**
   * Where a new group starts in each queue: at its declaration or else at the end (`'CONSUME_FROM_LAST_OFFSET'`), at the
   * beginning (`'CONSUME_FROM_FIRST_OFFSET'`) or at a time (`'CONSUME_FROM_TIMESTAMP'`). Ignored once a member has
   * started in the topic.
   * @default 'CONSUME_FROM_LAST_OFFSET', and 'CONSUME_FROM_FIRST_OFFSET' in POP mode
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
   * The start time for `'CONSUME_FROM_TIMESTAMP'`: a Date, a Temporal time, milliseconds since the epoch, or a text in
   * ISO 8601 or Java's `yyyyMMddHHmmss`. A text without an offset is in local time.
   * @default 30 minutes before the consumer starts
   */
  consumeTimestamp: custom<number | undefined, TimeLike | string>(undefined, timeOption),
  /** Assigns queues to the members of the group. @default `allocateMessageQueueAveragely` */
  allocateMessageQueueStrategy: custom<AllocateMessageQueueStrategy, AllocateMessageQueueStrategy>(
    allocateMessageQueueAveragely,
    (key, given) => {
      if (typeof given?.allocate !== 'function') throw new ConfigError(`option ${key} must have a method allocate`)
      checkSynchronous(`the method allocate of option ${key}`, given.allocate)
      return given
    }
  ),
  /** Called when this member's assigned queues change. @default none */
  messageQueueListener: optionalFunction<MessageQueueListener>(),
  /**
   * Stores the group's offsets in your own storage, such as a database.
   * @default the brokers, or a local file with `'BROADCASTING'`
   */
  offsetStore: custom<OffsetStorage | undefined, OffsetStorage>(undefined, (key, given) => {
    if (typeof given?.readOffset === 'function' && typeof given.persist === 'function') return given
    throw new ConfigError(`option ${key} must have the methods readOffset and persist`)
  }),
  /**
   * Parses each body into `message.value`. Pass `jsonSerializer<Order>()`, or a Standard Schema (zod, valibot,
   * arktype), which also validates it.
   * @default none
   */
  deserializer: custom<Deserializer<unknown> | undefined, Deserializer<unknown> | StandardSchema<unknown>>(
    undefined,
    parseDeserializer
  ),
  /**
   * What to do with a message that its schema or the `deserializer` rejects, besides reporting it. `'deadLetter'`
   * dead-letters it immediately (with `'BROADCASTING'` it is dropped). `'skip'` drops it. `'fail'` delivers it, and
   * reading its `value` throws.
   * @default 'deadLetter'
   */
  whenUnreadable: oneOf(['deadLetter', 'skip', 'fail'], 'deadLetter'),
  /**
   * Whether only a success status or nothing acknowledges a message. Any other return value of a listener, such as
   * `false` or `null`, is then reported and counts as a failure. @default false
   */
  strictListenerResult: bool(false),
  /** The maximum number of concurrent listener calls. @default 20 */
  consumeThreadMax: int(20, 1, 1_000),
  /**
   * Passes at most `max` messages to the listener in any period of `intervalMs` (1000 by default), such as
   * `{ max: 100 }`. The limit applies to each consumer, not to the group. @default none
   */
  rateLimit: custom<RateLimit | undefined, RateLimitOptions>(undefined, parseRateLimit),
  /** The maximum number of messages in one call of the listener of `registerMessageListener()`. @default 1 */
  consumeMessageBatchMaxSize: int(1, 1, 1_024),
  /**
   * The time limit of a listener call, in minutes. After it, `onError` gets a `ConsumeTimeoutError`. Unless the call is
   * orderly, its messages are retried and another call can start. A multiple of 1000 is refused. This is
   * Java's option; prefer `consumeTimeoutMs`.
   * @default 15
   */
  consumeTimeout: custom<number, number>(15, (key, given) => {
    if (typeof given === 'number' && given > 0 && given % 1_000 === 0) {
      throw new ConfigError(`option ${key} is in minutes, and ${given} looks like milliseconds; use consumeTimeoutMs`)
    }
    if (typeof given === 'number' && given > 0 && given <= MAX_CONSUME_TIMEOUT) return given
    throw new ConfigError(
      `option ${key} must be a number of minutes above 0, at most ${MAX_CONSUME_TIMEOUT}, not ${quoted(given)}`
    )
  }),
  /**
   * The time limit of a listener call, in milliseconds. It is the preferred form of `consumeTimeout`; set only one of
   * the two.
   * @default `consumeTimeout`
   */
  consumeTimeoutMs: custom<number | undefined, number>(undefined, int(1, 1, MAX_CONSUME_TIMEOUT * 60_000).parse),
  /**
   * The delay before an orderly listener's failed messages are retried, and before a broadcasting member's first retry,
   * in milliseconds, from 10 to 30000. `retry.backoff` and the call's context override it.
   * @default 1000
   */
  suspendCurrentQueueTimeMillis: int(1_000, 10, 30_000),
  /** Pulling from a queue pauses while the offsets of its unfinished messages span more than this. @default 2000 */
  consumeConcurrentlyMaxSpan: int(2_000, 1, 65_535),
  /** Pulling from a queue pauses while more than this many of its messages are buffered. @default 1000 */
  pullThresholdForQueue: int(1_000, 1, 65_535),
  /** Pulling from a queue pauses while its responses with unfinished messages take more than this many MiB, decompressed. @default 100 */
  pullThresholdSizeForQueue: int(100, 1, 1_024),
  /** Like `pullThresholdForQueue`, but divided among all of the consumer's queues; −1 disables it. @default -1 */
  pullThresholdForTopic: int(-1, -1, 6_553_500),
  /** Like `pullThresholdSizeForQueue`, but for all of the consumer's queues together, with the responses on their way; −1 disables it. @default -1 */
  pullThresholdSizeForTopic: int(-1, -1, 102_400),
  /** Pause between a pull that found messages and the next one, in milliseconds. @default 0 */
  pullInterval: int(0, 0, 65_535),
  /**
   * The maximum number of messages in a pull. Unless this or `pullInterval` is set, it grows to 512 while the consumer is
   * behind. @default 32
   */
  pullBatchSize: int(32, 1, 1_024),
  /** The maximum number of bytes in a pull, on brokers that support this limit. @default 262144 */
  pullBatchSizeInBytes: int(256 * 1024, 1),
  /** Sends the subscription with every pull request, not only with heartbeats. @default false */
  postSubscriptionWhenPull: bool(false),
  /**
   * How many times a failed message is retried before it becomes a dead letter. −1 uses the group's `retryMaxTimes` on
   * the broker (16 unless changed), and means no limit for an orderly listener or with `'BROADCASTING'`. This is Java's
   * option; prefer `retry`.
   * @default -1
   */
  maxReconsumeTimes: int(-1, -1, 1_000_000),
  /**
   * The total number of `attempts`, including the first, and the `backoff` between them in milliseconds, such as `{
   * attempts: 5, backoff: 10_000 }`.
   * @default `maxReconsumeTimes`, with growing delays
   */
  retry: custom<RetryOptions, RetryOptions>({}, parseRetry),
  /**
   * Whether the name, message and stack trace of a listener's error are stored with retries and dead letters, as
   * `message.failure`. To redact them, pass a function that takes the error and the message, and returns
   * `{ name, message }` with an optional `stack`, or undefined to store nothing.
   * @default true
   */
  recordFailure: custom<boolean | FailureRedactor>(true, parseRecordFailure),
  /** The delay after a failed pull or POP request, in milliseconds. @default 1000 */
  pullTimeDelayMillsWhenException: timeMs(1_000, 1),
  /**
   * With `'BROADCASTING'`, offsets are stored in `<clientId>/<consumerGroup>/offsets.json` under this directory.
   * @default `.rocketmq_offsets` in the home directory, or without one in the working directory
   */
  localOffsetStoreDir: custom<string, string | URL>(join(homeDirectory(), '.rocketmq_offsets'), (key, given) =>
    str('').parse(key, pathOf(key, given))
  ),
  /**
   * How long `shutdown()` waits for running listener calls, in milliseconds. An unordered member waits as long before
   * it hands a queue to another member, but at least 250 ms. Java's default is 0.
   * @default 30000
   */
  awaitTerminationMillisWhenShutdown: int(30_000, 0)
}

/** All options of a push consumer. The type is spelt out because tsc drops the docstrings of a spread table. */
export const PUSH_CONSUMER_OPTIONS: typeof CLIENT_OPTIONS & typeof TRACE_OPTIONS & typeof OWN_OPTIONS = {
  ...CLIENT_OPTIONS,
  ...TRACE_OPTIONS,
  ...OWN_OPTIONS
}

/** The options of a `PushConsumer`. @interface */
export type PushConsumerOptions<Value = unknown> = OptionsWith<DeserializerOf<Value>>
/**
 * The options of a `PushConsumer` whose `deserializer` has this type.
 *
 * @group Supporting types, not for direct use
 */
export type OptionsWith<Given> = Omit<OptionsInput<typeof PUSH_CONSUMER_OPTIONS>, 'deserializer'> &
  DeserializerOption<unknown, Given> & { consumerGroup: string }
/** An alias of {@link PushConsumerOptions}, which is the preferred name. */
export type PushConsumerInit<Value = unknown> = PushConsumerOptions<Value>

/**
 * The checked values of {@link PUSH_CONSUMER_OPTIONS}.
 *
 * @group Supporting types, not for direct use
 */
export type PushConsumerConfig = OptionsOf<typeof PUSH_CONSUMER_OPTIONS> & {
  /** How far `pullBatchSize` may grow; undefined if it is fixed. */
  readonly catchUpBatchSize?: number | undefined
}
/**
 * The options that apply to any member of a group, however it delivers its messages.
 *
 * @group Supporting types, not for direct use
 */
export type MemberConfig = Omit<PushConsumerConfig, keyof typeof TRACE_OPTIONS | ListenerOption> & {
  readonly brokerSuspendMaxTimeMillis?: number
  readonly consumerTimeoutMillisWhenSuspend?: number
}
type ListenerOption =
  | 'consumeThreadMax'
  | 'consumeMessageBatchMaxSize'
  | 'suspendCurrentQueueTimeMillis'
  | 'strictListenerResult'
  | 'retry'
  | 'rateLimit'
  | 'deserializer'
  | 'whenUnreadable'

/** @throws ConfigError */
export function readPushConsumerOptions(given: PushConsumerOptions): PushConsumerConfig {
  const config = readOptions('PushConsumer', PUSH_CONSUMER_OPTIONS, given)
  if (config.consumeMode === 'POP') checkPopMode(config)
  checkQueueOptions(config)
  // With `pullInterval`, the size of a pull is the application's rate limit.
  const mayGrow = given.pullBatchSize === undefined && config.pullInterval === 0
  const catchUpBatchSize = mayGrow ? CATCH_UP_BATCH_SIZE : undefined
  // A job queue runs all of its jobs, also those that were added before its first worker.
  const startsAtFirst = config.consumeMode === 'POP' && given.consumeFromWhere === undefined
  const consumeFromWhere = startsAtFirst ? ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET : config.consumeFromWhere
  return resolveGroupOptions({ ...withTimeout(config, given), catchUpBatchSize, consumeFromWhere })
}

type Timeouts = Pick<PushConsumerConfig, 'consumeTimeout' | 'consumeTimeoutMs'>

/** Applies `consumeTimeoutMs` to `consumeTimeout`. @throws ConfigError */
export function withTimeout<Config extends Timeouts>(config: Config, given: { consumeTimeout?: unknown }): Config {
  if (config.consumeTimeoutMs === undefined) return config
  if (given.consumeTimeout === undefined) return { ...config, consumeTimeout: config.consumeTimeoutMs / 60_000 }
  throw new ConfigError('options consumeTimeout (minutes) and consumeTimeoutMs are mutually exclusive; set only one')
}

/** The member's options for another kind of consumer: those that it lacks have the defaults of a push consumer. */
export function withPushDefaults(config: Partial<MemberConfig>): MemberConfig & PushConsumerConfig {
  return { ...readOptions('PushConsumer', PUSH_CONSUMER_OPTIONS), ...config }
}

/** With POP the broker tracks the group's progress. */
function checkPopMode(config: PushConsumerConfig): void {
  const conflict =
    (config.messageModel === MessageModel.BROADCASTING && "messageModel 'BROADCASTING'") ||
    (config.consumeFromWhere === ConsumeFromWhere.CONSUME_FROM_TIMESTAMP &&
      "consumeFromWhere 'CONSUME_FROM_TIMESTAMP'") ||
    (config.offsetStore !== undefined && 'offsetStore') ||
    (config.messageQueueListener !== undefined && 'messageQueueListener') ||
    (config.allocateMessageQueueStrategy !== allocateMessageQueueAveragely && 'allocateMessageQueueStrategy') ||
    (config.pullInterval > 0 && 'pullInterval, unlike rateLimit,')
  if (conflict) throw new ConfigError(`option ${conflict} needs consumeMode 'PULL'; POP mode does not support it`)
}

type QueueOption = 'consumeFromWhere' | 'consumeTimestamp' | 'messageModel' | 'allocateMessageQueueStrategy'

/** @throws ConfigError if an option that decides which messages a member gets would have no effect */
export function checkQueueOptions(config: Pick<PushConsumerConfig, QueueOption>): void {
  if (config.consumeTimestamp !== undefined && config.consumeFromWhere !== ConsumeFromWhere.CONSUME_FROM_TIMESTAMP) {
    throw new ConfigError("option consumeTimestamp needs consumeFromWhere: 'CONSUME_FROM_TIMESTAMP'")
  }
  const isBroadcasting = config.messageModel === MessageModel.BROADCASTING
  if (isBroadcasting && config.allocateMessageQueueStrategy !== allocateMessageQueueAveragely) {
    throw new ConfigError(
      "option allocateMessageQueueStrategy needs messageModel 'CLUSTERING'; a broadcasting member reads all queues"
    )
  }
}

/** Applies the namespace to the group (`client/consumer/DefaultMQPushConsumer.java#start`), and `retry.attempts` to the limit. */
export function resolveGroupOptions<
  Config extends Pick<PushConsumerConfig, 'namespace' | 'namesrvAddr' | 'consumerGroup' | 'retry' | 'maxReconsumeTimes'>
>(config: Config): Config {
  const { namespace = impliedNamespace(config), consumerGroup } = config
  const { attempts } = config.retry
  if (attempts !== undefined && config.maxReconsumeTimes >= 0) {
    throw new ConfigError('options retry.attempts and maxReconsumeTimes are mutually exclusive; set only one')
  }
  return Object.freeze({
    ...config,
    namespace,
    consumerGroup: consumerGroup === '' ? '' : wrapNamespace(namespace, consumerGroup),
    maxReconsumeTimes: attempts === undefined ? config.maxReconsumeTimes : attempts - 1
  })
}

function timeOption(key: string, given: TimeLike | string): number {
  const time = typeof given === 'string' ? parseTime(given) : given
  if (time === undefined) {
    const forms = 'a Date, milliseconds, yyyyMMddHHmmss or a time such as 2027-01-31T10:30+08:00'
    throw new ConfigError(`option ${key} must be ${forms}, not ${quoted(given)}`)
  }
  try {
    return epochMs(`option ${key}`, time)
  } catch (error) {
    throw new ConfigError(toError(error).message)
  }
}
