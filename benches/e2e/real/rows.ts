/** Messages as applications send them: the rows of the comparison. */

/** Sends in flight, unless a row has its own number. */
export const IN_FLIGHT = 1_024

/** The topic of all rows that have only one. It has four queues, or partitions. */
export const REAL_TOPIC = 'Real'

/** What is sent, and by what kind of producer. Load processes get it as JSON. */
export interface Row {
  readonly name: string
  /** `event` has a key, one of 8 tags and 3 properties. The shapes after it vary that. */
  readonly shape: 'bare' | 'event' | 'ordered' | 'spread' | 'timer' | 'text' | 'instance' | 'identified'
  /** How a message is passed to the producer, if not by a plain `send()`. */
  readonly call?: 'signal' | 'timeout' | 'selector' | 'stream'
  readonly namespace?: string
  readonly emptyHook?: true
  readonly autoBatch?: true
  readonly inFlight?: number
  /** How many ordering keys the shape `ordered` has, if not 5,000. */
  readonly orderingKeys?: number
  /** The number of topics, which get messages in turn. Only our client has this. */
  readonly topics?: number
  /** The producer's `batchMaxBytes`. */
  readonly batchBytes?: number
  readonly openTelemetry?: true
  readonly enableTrace?: true
  readonly transaction?: true
  /** Bodies have 8 KiB instead of 1 KiB. */
  readonly large?: true
  /** Without it, no body is compressed. `ZLIB` is the producers' default. */
  readonly compressType?: 'ZLIB' | 'LZ4'
  /** Our producer compresses its whole connection. */
  readonly wireCompression?: true
  /** Settings of `node-rdkafka`'s producer, in place of those for `production`. */
  readonly librdkafka?: Readonly<Record<string, number | boolean>>
  /** Settings of Kafka's Java producer. A row that has them runs only with that. */
  readonly kafkaJava?: Readonly<Record<string, number>>
  /** Set if it runs only with our client on our broker. */
  readonly onlyOurs?: true
  /** Set if Java's client has nothing like it. */
  readonly notInJava?: true
  /** Messages in each `send()` of Kafka's client for Node.js, which does not batch separate calls. Unset if Kafka has nothing like this row. */
  readonly kafkaCall?: number
  /** Messages in each batch of NATS's client. */
  readonly natsBatch?: number
}

/** The usual message of an application. */
export const EVENT: Row = { name: 'key, tags and properties', shape: 'event', kafkaCall: 1 }

export const AUTO_BATCH: Row = { name: 'with autoBatch', shape: 'event', autoBatch: true, kafkaCall: 32 }

export const MANY_IN_FLIGHT: Row = { name: '8,192 in flight', shape: 'event', inFlight: 8_192, kafkaCall: 1 }

/** Most sends find an earlier one with their key in flight. */
export const FEW_KEYS: Row = { name: '100 ordering keys', shape: 'ordered', orderingKeys: 100 }

/** A producer that is tuned for throughput. */
export const LARGE_BATCHES: Row = {
  name: 'batches of 256 KiB, 8,192 in flight',
  shape: 'event',
  autoBatch: true,
  inFlight: 8_192,
  batchBytes: 256 * 1024,
  kafkaCall: 256
}

/** Transactions and timers come last, because they leave a broker with work that would slow the rows after them. */
export const ROWS: readonly Row[] = [
  { name: 'bare buffer', shape: 'bare', kafkaCall: 1 },
  EVENT,
  MANY_IN_FLIGHT,
  { name: 'ordering key', shape: 'ordered', kafkaCall: 1 },
  FEW_KEYS,
  { name: '50 topics', shape: 'event', topics: 50, notInJava: true },
  AUTO_BATCH,
  LARGE_BATCHES,
  {
    name: 'tuned Kafka',
    shape: 'event',
    inFlight: 8_192,
    kafkaJava: { 'batch.size': 1_000_000, 'send.buffer.bytes': -1 }
  },
  { name: 'ordering key, autoBatch', shape: 'ordered', autoBatch: true, kafkaCall: 32 },
  { name: 'object spread', shape: 'spread', notInJava: true, kafkaCall: 1 },
  { name: 'API: text body', shape: 'text', onlyOurs: true },
  { name: 'API: new Message()', shape: 'instance', onlyOurs: true },
  { name: 'API: namespace', shape: 'event', namespace: 'bench', onlyOurs: true },
  { name: 'API: signal', shape: 'event', call: 'signal', onlyOurs: true },
  { name: 'API: selector', shape: 'event', call: 'selector', onlyOurs: true },
  { name: 'API: deduplication id', shape: 'identified', onlyOurs: true },
  { name: 'API: empty hook', shape: 'event', emptyHook: true, notInJava: true },
  { name: 'API: timeoutMs', shape: 'event', call: 'timeout', notInJava: true },
  { name: 'API: stream', shape: 'event', call: 'stream', onlyOurs: true },
  { name: 'OpenTelemetry, 1 % sampled', shape: 'event', openTelemetry: true, notInJava: true },
  { name: 'message trace', shape: 'event', enableTrace: true },
  { name: '8 KiB, uncompressed', shape: 'event', large: true, kafkaCall: 32 },
  { name: '8 KiB, zlib', shape: 'event', large: true, compressType: 'ZLIB', kafkaCall: 32 },
  { name: '8 KiB, LZ4', shape: 'event', large: true, compressType: 'LZ4', kafkaCall: 32 },
  { name: 'transaction', shape: 'event', transaction: true },
  { name: 'timer', shape: 'timer' }
]

/** Whether a broker reads a row's records again after it has indexed them. */
export function isReadLater({ transaction, shape }: Row): boolean {
  return transaction === true || shape === 'timer'
}

export function topicsOf({ topics }: Row): string[] {
  if (topics === undefined) return [REAL_TOPIC]
  return Array.from({ length: topics }, (_, index) => `${REAL_TOPIC}${index}`)
}
