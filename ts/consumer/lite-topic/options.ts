import { CLIENT_OPTIONS } from '../../client/client-config.js'
import { wrapNamespace } from '../../client/namespace.js'
import { checkTopic } from '../../client/validators.js'
import { ConfigError } from '../../errors.js'
import type { OptionsInput, OptionsOf } from '../../options.js'
import { custom, optionalFunction, readOptions, str } from '../../options.js'
import { TRACE_OPTIONS } from '../../trace/options.js'
import type { DeserializerOption } from '../config/deserializer.js'
import { PUSH_CONSUMER_OPTIONS, resolveGroupOptions, withTimeout } from '../config/options.js'
import type { TopicDefinition } from '../../message/typed-topic.js'
import { isDefinition, nameOf } from '../../message/typed-topic.js'
import { checkWithoutNamespace } from '../subscription/defined-topics.js'

/** The options that only a consumer of lite topics has. */
const OWN_OPTIONS = {
  /** The consumer group. It serves one parent topic. Required. */
  consumerGroup: PUSH_CONSUMER_OPTIONS.consumerGroup,
  /** The parent topic: its name, or its definition, which types the messages. Required. */
  topic: custom<string, string | TopicDefinition>('', (key, given) => str('').parse(key, nameOf(given))),
  /** Called with a lite topic that another member of an exclusive group has taken. @default a report to `onError` */
  onLost: optionalFunction<(liteTopic: string) => unknown>(),
  /** The maximum number of concurrent listener calls, each for a different lite topic. @default 20 */
  consumeThreadMax: PUSH_CONSUMER_OPTIONS.consumeThreadMax,
  /**
   * After this many minutes a listener call is reported as a `ConsumeTimeoutError`. Its lite topic waits until the call
   * ends. Prefer `consumeTimeoutMs`.
   * @default 15
   */
  consumeTimeout: PUSH_CONSUMER_OPTIONS.consumeTimeout,
  /**
   * The same limit in milliseconds. It is the preferred form of `consumeTimeout`; set only one of the two.
   * @default `consumeTimeout`
   */
  consumeTimeoutMs: PUSH_CONSUMER_OPTIONS.consumeTimeoutMs,
  /**
   * After how many milliseconds a crashed member's messages are redelivered; at least 1000. A running member renews this time.
   * @default 30000
   */
  invisibleTimeMs: PUSH_CONSUMER_OPTIONS.invisibleTimeMs,
  /** The total number of `attempts`, and the `backoff` in milliseconds. @default `maxReconsumeTimes`; 10 s, 30 s, 1 min and so on */
  retry: PUSH_CONSUMER_OPTIONS.retry,
  /**
   * The retries before a message becomes a dead letter. −1 uses the group's `retryMaxTimes`. Prefer `retry`.
   * @default -1
   */
  maxReconsumeTimes: PUSH_CONSUMER_OPTIONS.maxReconsumeTimes,
  /** Whether the listener's error is stored as `message.failure`. A function can redact it. @default true */
  recordFailure: PUSH_CONSUMER_OPTIONS.recordFailure,
  /** Whether a result other than nothing or a status counts as a failure. @default false */
  strictListenerResult: PUSH_CONSUMER_OPTIONS.strictListenerResult,
  /** Parses each body into `message.value`, as for a `PushConsumer`. @default none */
  deserializer: PUSH_CONSUMER_OPTIONS.deserializer,
  /** What to do with a message that the `deserializer` rejects: `'deadLetter'`, `'skip'` or `'fail'`. @default 'deadLetter' */
  whenUnreadable: PUSH_CONSUMER_OPTIONS.whenUnreadable,
  /** How long `shutdown()` waits for listener calls, in milliseconds. @default 30000 */
  awaitTerminationMillisWhenShutdown: PUSH_CONSUMER_OPTIONS.awaitTerminationMillisWhenShutdown
}

/** All options of a consumer of lite topics. The type is spelt out because tsc drops the docstrings of a spread table. */
export const LITE_TOPIC_CONSUMER_OPTIONS: typeof CLIENT_OPTIONS & typeof TRACE_OPTIONS & typeof OWN_OPTIONS = {
  ...CLIENT_OPTIONS,
  ...TRACE_OPTIONS,
  ...OWN_OPTIONS
}

/** The options of a `LiteTopicConsumer`. @interface */
export type LiteTopicConsumerOptions<Value = unknown, Topic extends string | TopicDefinition = string> = Omit<
  OptionsInput<typeof LITE_TOPIC_CONSUMER_OPTIONS>,
  'deserializer' | 'topic'
> &
  DeserializerOption<Value> & { consumerGroup: string; topic: Topic }

/**
 * The validated values of {@link LITE_TOPIC_CONSUMER_OPTIONS}. Group and topic include the namespace.
 *
 * @group Supporting types, not for direct use
 */
export type LiteTopicConsumerConfig = OptionsOf<typeof LITE_TOPIC_CONSUMER_OPTIONS>

/** @throws ConfigError, or InvalidArgumentError for an invalid topic */
export function readLiteTopicConsumerOptions(
  given: LiteTopicConsumerOptions<unknown, string | TopicDefinition>
): LiteTopicConsumerConfig {
  const config = resolveGroupOptions(
    withTimeout(readOptions('LiteTopicConsumer', LITE_TOPIC_CONSUMER_OPTIONS, given), given)
  )
  if (config.topic === '')
    throw new ConfigError('a LiteTopicConsumer needs the option topic, the parent of its lite topics')
  checkTopic(config.topic)
  if (isDefinition(given.topic)) {
    checkWithoutNamespace(given.topic, config.namespace)
    if (config.deserializer !== undefined) {
      throw new ConfigError(`the definition of topic ${config.topic} has the schemas; remove the option deserializer`)
    }
  }
  return Object.freeze({ ...config, topic: wrapNamespace(config.namespace, config.topic) })
}
