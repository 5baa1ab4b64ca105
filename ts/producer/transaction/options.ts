import { ConfigError } from '../../errors.js'
import type { OptionsInput, OptionsOf } from '../../options.js'
import { custom, int } from '../../options.js'
import type { MessageBody } from '../../message/serializer.js'
import type { TopicDefinition } from '../../message/typed-topic.js'
import type { ProducerOptions } from '../options.js'
import { PRODUCER_OPTIONS } from '../options.js'
import type { LocalTransactionOutcome, TransactionListener } from './types.js'

/** The options that only a transaction producer has (`client/producer/TransactionMQProducer.java`). */
export const TRANSACTION_OPTIONS = {
  /** Runs local transactions, and responds to the broker's transaction checks. Required. */
  transactionListener: custom<TransactionListener | undefined, TransactionListener<never>>(undefined, (key, given) => {
    if (typeof given?.checkLocalTransaction !== 'function') {
      throw new ConfigError(`option ${key} must be an object with a function checkLocalTransaction`)
    }
    // The argument type of its local transactions is whatever the caller passes with each message.
    return given as TransactionListener
  }),
  /** How many transaction checks run concurrently. @default 1 */
  checkThreadPoolMinSize: int(1, 1),
  /** How many checks run concurrently once `checkRequestHoldMax` others are queued. @default 1 */
  checkThreadPoolMaxSize: int(1, 1),
  /**
   * If you set it, it is the maximum number of queued checks. Otherwise the queue may grow beyond it, up to 128 MiB.
   * Further checks are dropped, and the broker repeats them.
   * @default 2000
   */
  checkRequestHoldMax: int(2_000, 1)
}

/** All options of a transaction producer. The type is spelt out to keep the docstrings, as for `PRODUCER_OPTIONS`. */
export const TRANSACTION_PRODUCER_OPTIONS: typeof PRODUCER_OPTIONS & typeof TRANSACTION_OPTIONS = {
  ...PRODUCER_OPTIONS,
  ...TRANSACTION_OPTIONS
}

/** The options of a `TransactionProducer`. `Result` is the return type of its listener's functions. @interface */
export type TransactionProducerOptions<
  Body = MessageBody,
  Result = LocalTransactionOutcome | Promise<LocalTransactionOutcome>,
  Topic extends string | TopicDefinition = string
> = ProducerOptions<Body, Topic> &
  Omit<OptionsInput<typeof TRANSACTION_OPTIONS>, 'transactionListener'> & {
    /** Runs local transactions, and responds to the broker's transaction checks. Required. */
    transactionListener: TransactionListener<never, Result>
  }
/**
 * The checked values of {@link TRANSACTION_PRODUCER_OPTIONS}.
 *
 * @group Supporting types, not for direct use
 */
export type TransactionProducerConfig = OptionsOf<typeof TRANSACTION_PRODUCER_OPTIONS>
