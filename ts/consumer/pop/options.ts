import { CLIENT_OPTIONS } from '../../client/client-config.js'
import { ConsumeFromWhere } from '../../client/heartbeat.js'
import type { OptionsInput, OptionsOf } from '../../options.js'
import { oneOf, readOptions } from '../../options.js'
import { TRACE_OPTIONS } from '../../trace/options.js'
import type { DeserializerOption } from '../config/deserializer.js'
import { PUSH_CONSUMER_OPTIONS, resolveGroupOptions } from '../config/options.js'

/** The options that only a simple consumer has. */
const OWN_OPTIONS = {
  /** The consumer group. Its members share the messages, and should have the same filter on a topic. Required. */
  consumerGroup: PUSH_CONSUMER_OPTIONS.consumerGroup,
  /**
   * Where a new group starts: at the first message, or with `'CONSUME_FROM_LAST_OFFSET'` at its declaration, or else
   * near the end of each queue.
   * @default 'CONSUME_FROM_FIRST_OFFSET'
   */
  consumeFromWhere: oneOf(
    [ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET, ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET],
    ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET
  ),
  /**
   * How long a received message is hidden from the group, in milliseconds, from 1000 to 43200000 (12 hours). It is
   * redelivered unless you acknowledge it in that time. @default 30000
   */
  invisibleTimeMs: PUSH_CONSUMER_OPTIONS.invisibleTimeMs,
  /** Parses each body into `message.value`, as for a `PushConsumer`. @default none */
  deserializer: PUSH_CONSUMER_OPTIONS.deserializer,
  /**
   * What to do with a message that the `deserializer` rejects, besides reporting it: `'deadLetter'`, `'skip'`, or
   * `'fail'`, which delivers it with a `value` that throws. @default 'deadLetter'
   */
  whenUnreadable: PUSH_CONSUMER_OPTIONS.whenUnreadable,
  /**
   * How many times a message is redelivered before it becomes a dead letter. −1 uses the group's `retryMaxTimes` on the
   * broker (16 unless changed). This is Java's option; prefer `retry`. @default -1
   */
  maxReconsumeTimes: PUSH_CONSUMER_OPTIONS.maxReconsumeTimes,
  /**
   * The total number of `attempts`, and the `backoff` after `nack()`, such as `{ attempts: 5, backoff: 10_000 }`.
   * @default `maxReconsumeTimes`, with growing delays
   */
  retry: PUSH_CONSUMER_OPTIONS.retry,
  /**
   * Whether the error passed to `nack()` is stored as `message.failure`. A function can redact it. @default true
   */
  recordFailure: PUSH_CONSUMER_OPTIONS.recordFailure,
  /** How long `shutdown()` waits for loops that are processing a message, in milliseconds. @default 30000 */
  awaitTerminationMillisWhenShutdown: PUSH_CONSUMER_OPTIONS.awaitTerminationMillisWhenShutdown
}

/** All options of a simple consumer. The type is spelt out because tsc drops the docstrings of a spread table. */
export const SIMPLE_CONSUMER_OPTIONS: typeof CLIENT_OPTIONS & typeof TRACE_OPTIONS & typeof OWN_OPTIONS = {
  ...CLIENT_OPTIONS,
  ...TRACE_OPTIONS,
  ...OWN_OPTIONS
}

/** The options of a `SimpleConsumer`. @interface */
export type SimpleConsumerOptions<Value = unknown> = Omit<
  OptionsInput<typeof SIMPLE_CONSUMER_OPTIONS>,
  'deserializer'
> &
  DeserializerOption<Value> & { consumerGroup: string }

/**
 * The validated values of {@link SIMPLE_CONSUMER_OPTIONS}.
 *
 * @group Supporting types, not for direct use
 */
export type SimpleConsumerConfig = OptionsOf<typeof SIMPLE_CONSUMER_OPTIONS>

/** @throws ConfigError */
export function readSimpleConsumerOptions(given: SimpleConsumerOptions): SimpleConsumerConfig {
  return resolveGroupOptions(readOptions('SimpleConsumer', SIMPLE_CONSUMER_OPTIONS, given))
}
