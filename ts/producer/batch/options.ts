import { bool, int } from '../../options.js'

/** Options of automatic batching (`client/producer/ProduceAccumulator.java`, names of `DefaultMQProducer.java`). */
export const AUTO_BATCH_OPTIONS = {
  /**
   * How concurrent sends share requests on Apache's broker. If it is not set, the sends for one queue share a request,
   * and none waits for others. With `true`, they also fill one queue at a time, and may linger under load. With
   * `false`, each send has its own request.
   * @default not set
   */
  autoBatch: bool(false),
  /**
   * Maximum size of a batch in bytes, including properties. Unless you set it, that is 250 KiB for sends with an
   * ordering key, and for all without `autoBatch: true`. @default 32768
   */
  batchMaxBytes: int(32 * 1024, 1, 2 * 1024 * 1024),
  /** Maximum number of messages in a batch. @default 1024 */
  batchMaxMessages: int(1_024, 1),
  /**
   * With `autoBatch: true`, the maximum time that a message waits for a batch, in milliseconds. It waits only while
   * four batches to its broker are in flight.
   * @default 10
   */
  batchMaxDelayMs: int(10, 1, 30_000),
  /**
   * With `autoBatch: true`, the maximum bytes in unacknowledged batches. Above this, messages are sent individually.
   * @default 33554432
   */
  totalBatchMaxBytes: int(32 * 1024 * 1024, 1)
}
