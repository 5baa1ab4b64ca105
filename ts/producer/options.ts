import { ConfigError, quoted, toError } from '../errors.js'
import { CLIENT_OPTIONS, impliedNamespace } from '../client/client-config.js'
import { checkTopic } from '../client/validators.js'
import { wrapNamespace } from '../client/namespace.js'
import type { MessageBody, Serializer } from '../message/serializer.js'
import { TRACE_OPTIONS } from '../trace/options.js'
import type { OptionsInput, OptionsOf } from '../options.js'
import { AUTO_BATCH_OPTIONS } from './batch/options.js'
import { BACK_PRESSURE_OPTIONS } from './back-pressure-options.js'
import { bool, custom, int, timeMs, oneOf, str } from '../options.js'
import { DEFAULT_TOPIC } from '../message/topics.js'
import type { StandardSchema } from '../message/schema.js'
import { asSerializer } from '../message/schema.js'
import type { TopicDefinition } from '../message/typed-topic.js'
import { nameOf } from '../message/typed-topic.js'

/** Options that only a producer has (`client/producer/DefaultMQProducer.java`). Times are milliseconds, sizes bytes. */
const OWN_OPTIONS = {
  /** The producer group. Brokers use it to find producers for transaction checks. Required. */
  producerGroup: str(''),
  /**
   * Topics whose brokers this producer registers with at startup instead of on its first send. A
   * `TransactionProducer` needs it only where it may not look up all brokers, as behind a proxy with access control.
   * @default []
   */
  topics: custom<readonly string[], Iterable<string | TopicDefinition>>([], (key, given) => {
    return listOf(key, 'topics', given)
      .map(nameOf)
      .map(topic => {
        try {
          checkTopic(topic)
        } catch (error) {
          throw new ConfigError(`option ${key}: ${toError(error).message}`, { cause: error })
        }
        return topic
      })
  }),
  /** The template topic whose settings an automatically created topic inherits. @default 'TBW102' */
  createTopicKey: str(DEFAULT_TOPIC),
  /** The number of queues per broker of a topic that a send creates. @default 4 */
  defaultTopicQueueNums: int(4, 1, 65_535),
  /** The timeout of a send, including all retries, in milliseconds. @default 3000 */
  sendMsgTimeout: timeMs(3_000, 1),
  /**
   * The timeout of each attempt but the last, in milliseconds; −1 disables it. Unlike in Java, it also applies to
   * sends with a callback. It does not apply to a fixed queue of Apache's broker, which would store each attempt.
   * @default -1
   */
  sendMsgMaxTimeoutPerRequest: timeMs(-1, -1),
  /**
   * Encodes the values that you send as `body`. Pass `jsonSerializer<Order>()`, or a Standard Schema (zod, valibot,
   * arktype), which sends JSON and rejects invalid values.
   * @default none: bodies are strings or bytes
   */
  serializer: custom<Serializer<unknown> | undefined, Serializer<unknown> | StandardSchema<unknown>>(
    undefined,
    parseSerializer
  ),
  /** Bodies of at least this many bytes are compressed. @default 4096 */
  compressMsgBodyOverHowmuch: int(4_096, 1),
  /** The compression algorithm: `'ZLIB'`, `'LZ4'` or `'ZSTD'`. @default 'ZLIB' */
  compressType: oneOf(['ZLIB', 'LZ4', 'ZSTD'], 'ZLIB'),
  /** The compression level: 0 to 9 for ZLIB, 1 to 22 for ZSTD. LZ4 has none. @default 5 */
  compressLevel: int(5, 0, 22),
  /**
   * The number of retries that could make a duplicate or follow a lasting refusal, for a send that returns a promise,
   * a list or a stream. Other attempts are repeated until the timeout. With 0, a temporary failure ends a send too,
   * unless it has reached no broker, or belongs to a list or stream that a busy broker or a quota only slows down.
   * @default 2
   */
  retryTimesWhenSendFailed: int(2, 0, 100),
  /** As `retryTimesWhenSendFailed`, for a send with a callback. @default 2 */
  retryTimesWhenSendAsyncFailed: int(2, 0, 100),
  /**
   * Temporarily avoids brokers that were slow or failed; see `latencyMax` and `notAvailableDuration`.
   * @default false
   */
  sendLatencyFaultEnable: bool(false),
  /**
   * With `sendLatencyFaultEnable`, avoids an unreachable broker until it responds to a probe.
   * @default false
   */
  startDetectorEnable: bool(false),
  /** The timeout of a probe, in milliseconds. @default 200 */
  detectTimeout: timeMs(200, 1),
  /**
   * The minimum interval between probes of one broker, in milliseconds. Probes are scheduled every 3 seconds.
   * @default 2000
   */
  detectInterval: timeMs(2_000, 1),
  /**
   * Ascending latency thresholds, in milliseconds. After a send that reaches a threshold, its broker is avoided for
   * the corresponding entry of `notAvailableDuration`. A failed send counts as 10 seconds.
   * @default [50, 100, 550, 1800, 3000, 5000, 15000]
   */
  latencyMax: custom<readonly number[]>([50, 100, 550, 1_800, 3_000, 5_000, 15_000], ascendingMs),
  /**
   * How long a broker is avoided for each entry of `latencyMax`, in milliseconds.
   * @default [0, 0, 2000, 5000, 6000, 10000, 30000]
   */
  notAvailableDuration: custom<readonly number[]>([0, 0, 2_000, 5_000, 6_000, 10_000, 30_000], listOfMs),
  /** Retries on another broker if a message was stored but not flushed or replicated in time. @default false */
  retryAnotherBrokerWhenNotStoreOK: bool(false),
  /** The maximum body size, in bytes. @default 4194304 */
  maxMessageSize: int(4 * 1024 * 1024, 1),
  /**
   * The response codes after which a send is attempted again, on another broker if it may move.
   * @default [1, 2, 14, 16, 17, 204, 205, 1500]
   */
  retryResponseCodes: custom<ReadonlySet<number>, Iterable<number>>(
    new Set([1, 2, 14, 16, 17, 204, 205, 1500]),
    (key, given) => {
      const codes = new Set(listOf(key, 'whole numbers', given))
      for (const code of codes) {
        if (!Number.isInteger(code)) throw new ConfigError(`option ${key} must hold whole numbers, not ${quoted(code)}`)
      }
      return codes
    }
  )
}

/** All options of a producer. The type is spelt out because tsc drops the docstrings of a spread table. */
export const PRODUCER_OPTIONS: typeof CLIENT_OPTIONS &
  typeof TRACE_OPTIONS &
  typeof OWN_OPTIONS &
  typeof AUTO_BATCH_OPTIONS &
  typeof BACK_PRESSURE_OPTIONS = {
  ...CLIENT_OPTIONS,
  ...TRACE_OPTIONS,
  ...OWN_OPTIONS,
  ...AUTO_BATCH_OPTIONS,
  ...BACK_PRESSURE_OPTIONS
}

/**
 * The options of a `Producer`. `Body` is the input of its serializer, which is required unless bodies are strings or
 * bytes.
 * @interface
 */
export type ProducerOptions<Body = MessageBody, Topic extends string | TopicDefinition = string> = Omit<
  OptionsInput<typeof PRODUCER_OPTIONS>,
  'serializer' | 'topics'
> & {
  producerGroup: string
  /** Topics whose brokers this producer registers with at startup instead of on its first send. @default [] */
  topics?: Iterable<Topic> | undefined
  /** Encodes the values that you send as `body`: `jsonSerializer<Order>()`, or a Standard Schema. @default none */
  serializer?: Serializer<Body> | StandardSchema<unknown, Body> | undefined
} & ([Body] extends [MessageBody] ? unknown : { serializer: Serializer<Body> | StandardSchema<unknown, Body> })
/**
 * The checked values of {@link PRODUCER_OPTIONS}.
 *
 * @group Supporting types, not for direct use
 */
export type ProducerConfig = OptionsOf<typeof PRODUCER_OPTIONS>

function listOf<T>(key: string, what: string, given: Iterable<T>): T[] {
  const iterable = typeof given === 'object' && given !== null && Symbol.iterator in given
  if (!iterable) throw new ConfigError(`option ${key} must be a list of ${what}, not ${quoted(given)}`)
  return [...given]
}

function listOfMs(key: string, given: readonly number[]): readonly number[] {
  const list = listOf(key, 'whole numbers from 0', given)
  for (const ms of list) {
    if (!Number.isSafeInteger(ms) || ms < 0) {
      throw new ConfigError(`option ${key} must hold whole numbers from 0, not ${quoted(ms)}`)
    }
  }
  return Object.freeze(list)
}

function ascendingMs(key: string, given: readonly number[]): readonly number[] {
  const list = listOfMs(key, given)
  if (list.some((ms, i) => i > 0 && ms <= list[i - 1]!)) {
    throw new ConfigError(`option ${key} must be in ascending order, not ${list.join(', ')}`)
  }
  return list
}

/**
 * Validates combinations of options, and adds the namespace to the group
 * (`client/producer/DefaultMQProducer.java#start`).
 *
 * @throws ConfigError when options contradict each other
 */
export function checkProducerConfig(config: ProducerConfig): ProducerConfig {
  const { latencyMax, notAvailableDuration } = config
  if (latencyMax.length !== notAvailableDuration.length) {
    throw new ConfigError(
      `options latencyMax and notAvailableDuration must have the same number of entries, not ${latencyMax.length} and ${notAvailableDuration.length}`
    )
  }
  const { namespace = impliedNamespace(config), producerGroup } = config
  if (namespace === undefined || producerGroup === '') return config
  return Object.freeze({ ...config, namespace, producerGroup: wrapNamespace(namespace, producerGroup) })
}

function parseSerializer(key: string, given: Serializer<unknown> | StandardSchema<unknown>): Serializer<unknown> {
  const serializer = asSerializer(given)
  if (serializer !== undefined) return serializer
  throw new ConfigError(`option ${key} must have a method serialize, or be a Standard Schema such as a zod schema`)
}
