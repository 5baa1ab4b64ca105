import { bool, int } from '../../options.js'

/** Options of automatic batching (`client/producer/ProduceAccumulator.java`, names of `DefaultMQProducer.java`). */
export const AUTO_BATCH_OPTIONS = {
  /**
   * Combines concurrent sends into one request on Apache's broker, as this package's broker allows anyway. Each send
   * still
   * gets its own result. Has no effect on a producer with hooks.
   * @default false
   */
  autoBatch: bool(false),
  /** Maximum size of a batch in bytes, including properties. @default 32768 */
  batchMaxBytes: int(32 * 1024, 1, 2 * 1024 * 1024),
  /** Maximum number of messages in a batch. @default 1024 */
  batchMaxMessages: int(1_024, 1),
  /**
   * Maximum time that a message waits for a batch, in milliseconds. It waits only while four batches to its
   * broker are in flight.
   * @default 10
   */
  batchMaxDelayMs: int(10, 1, 30_000),
  /** Maximum bytes in unacknowledged batches. Above this, messages are sent individually. @default 33554432 */
  totalBatchMaxBytes: int(32 * 1024 * 1024, 1)
}
