import { checkNotSystemTopic, checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, NotSupportedError } from '../../errors.js'
import { compareText } from '../../message/message-queue.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'
import type * as Bodies from '../../remoting/bodies.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { type TimeLike, epochMs } from '../../time.js'
import { parseProperties } from '../requests/properties.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { hasResponseCode, orIfUnsupported } from '../requests/requests.js'

/** The count, size and age of some stored messages of a topic. */
export interface StoredMessages {
  readonly messages: number
  /** The size of their records. It is an estimate for queues with more than 1,024 messages. */
  readonly bytes: number
  /** When the oldest was stored, in milliseconds since the epoch; 0 if there is none. */
  readonly oldestTimestamp: number
}

/** What one broker holds of a topic, and for how long. */
export interface BrokerStorage extends StoredMessages {
  readonly brokerName: string
  /** How long messages are kept after they were stored. */
  readonly retentionMs: number
  /**
   * Where `retentionMs` comes from: the topic's own setting, the default for dead letters, the topic whose retries it holds, or the
   * broker's `fileReservedTime`.
   */
  readonly retentionSource: 'topic' | 'deadLetters' | 'retries' | 'log'
  /** The size of the topic's files in the archive, which holds the messages that outlive the commit log. */
  readonly archivedBytes: number
  /**
   * The size of the topic's delayed messages and open transactions, which is not part of `bytes`. Only a topic with the
   * quota `maxBytes` has it.
   */
  readonly waitingBytes?: number
}

/** What all brokers hold of a topic. */
export interface TopicStorage extends StoredMessages {
  /** Sorted by name. */
  readonly brokers: readonly BrokerStorage[]
}

/** What a purge or a change of retention drops. */
export interface DroppedMessages extends StoredMessages {
  /** The sorted names of the brokers that were reached. A broker that is stopped is not among them, and keeps its messages. */
  readonly brokers: readonly string[]
  /**
   * The topic's delayed messages and retries. They are still delivered after a purge, unless it had `includeWaiting`.
   * Absent if there are none.
   */
  readonly waiting?: WaitingCopies
}

/** Messages of a topic that wait outside it. */
export interface WaitingCopies {
  /** Delayed messages that are not due yet. */
  readonly delayed: number
  /** Messages that have failed in a group and wait for their retry. */
  readonly retries: number
  /** Whether the counts may be too low, because a broker stops counting after 500,000 records. */
  readonly isPartial: boolean
}

/** Which messages a purge drops. */
export interface PurgeOptions extends AdminCallOptions {
  /** Drops the messages stored before this time, by the broker's clock. A future time means all that are stored now. */
  readonly before: TimeLike
  /**
   * Also drops the delayed messages and retries that were stored before that time. Dead letters stay.
   *
   * The broker stores a message with a long delay again every 2 days, and `before` is compared with the latest of those
   * times. A POP retry is as old as its job. A popped job stays in its topic until its first retry is due, so
   * until then a purge drops it even without this option.
   * @default false
   */
  readonly includeWaiting?: boolean | undefined
  /** Only counts the messages, and drops nothing. @default false */
  readonly dryRun?: boolean | undefined
}

/** See `TopicAdmin#storage`. */
export async function readStorage(
  requests: AdminRequests,
  topic: string,
  options: AdminCallOptions
): Promise<TopicStorage> {
  checkTopic(topic)
  return storageOn(requests, await requests.mastersOf(topic, options), { topic, before: undefined }, options)
}

/** With `before`, it counts what a purge would drop. */
async function storageOn(
  requests: AdminRequests,
  masters: readonly BrokerAt[],
  fields: { readonly topic: string; readonly before: number | undefined; readonly expiry?: boolean },
  options: AdminCallOptions
): Promise<TopicStorage> {
  const brokers = await Promise.all(
    masters.map(async broker => {
      const storage = await invoke(requests, broker, RequestCode.GET_TOPIC_STORAGE, fields, options)
      const { retentionSource, retentionMs, archivedBytes, messages, bytes, oldestTimestamp, waitingBytes } = storage
      const stored = { retentionSource, retentionMs, archivedBytes, messages, bytes, oldestTimestamp }
      return { brokerName: broker.brokerName, ...stored, ...(waitingBytes !== undefined && { waitingBytes }) }
    })
  )
  return { ...sumOf(brokers), brokers: brokers.sort((a, b) => compareText(a.brokerName, b.brokerName)) }
}

/** See `TopicAdmin#purge`. */
export async function purgeTopic(
  requests: AdminRequests,
  topic: string,
  options: PurgeOptions
): Promise<DroppedMessages> {
  checkTopic(topic)
  checkNotSystemTopic(topic)
  const fields = { topic, before: purgeTime(options) }
  const masters = await requests.mastersOf(topic, options)
  const ask = <Code extends StorageCode>(code: Code, waiting: boolean): Promise<Bodies.Responses[Code][]> =>
    Promise.all(masters.map(broker => invoke(requests, broker, code, { ...fields, waiting }, options)))
  // A real purge is previewed too, so that it begins only if every broker supports it.
  const previews = await ask(RequestCode.GET_TOPIC_STORAGE, true)
  const earlier = masters.find((_, at) => previews[at]!.waiting === undefined)
  if (options.includeWaiting && earlier !== undefined) {
    throw new NotSupportedError(
      `broker ${earlier.brokerName} is an earlier release, and cannot drop the delayed messages and retries of topic ${topic}; upgrade it`
    )
  }
  const bodies = options.dryRun ? previews : await ask(RequestCode.PURGE_TOPIC, options.includeWaiting === true)
  // Counted again, because a popped job may have moved from the topic to a retry topic since the preview.
  const counts = options.dryRun || options.includeWaiting ? previews : await ask(RequestCode.GET_TOPIC_STORAGE, true)
  const waiting = waitingIn(counts.flatMap(storage => storage.waiting ?? []))
  return { ...sumOf(bodies), brokers: namesOf(masters), ...(waiting && { waiting }) }
}

function waitingIn(counts: readonly Bodies.WaitingCopies[]): WaitingCopies | undefined {
  const delayed = counts.reduce((sum, each) => sum + each.delayed, 0)
  const retries = counts.reduce((sum, each) => sum + each.retries, 0)
  const isPartial = counts.some(each => each.isPartial)
  return delayed + retries > 0 || isPartial ? { delayed, retries, isPartial } : undefined
}

/** See `TopicAdmin#previewRetention`. */
export async function previewRetention(
  requests: AdminRequests,
  masters: readonly BrokerAt[],
  topic: string,
  retentionMs: number | null,
  options: AdminCallOptions
): Promise<DroppedMessages> {
  const count = async (broker: BrokerAt): Promise<StoredMessages> => {
    const read = (before?: number): Promise<TopicStorage> =>
      storageOn(requests, [broker], { topic, before, expiry: true }, options)
    if (retentionMs === null && (await read()).brokers[0]!.retentionSource !== 'topic') return sumOf([])
    const keptMs = retentionMs ?? (await defaultRetentionMs(requests, broker, topic, options))
    return read(Math.max(0, Date.now() - keptMs))
  }
  // A broker that does not support the count would refuse the new retention too, so it drops nothing.
  const parts = await Promise.all(masters.map(broker => orIfUnsupported(count(broker), async () => sumOf([]))))
  return { ...sumOf(parts), brokers: namesOf(masters) }
}

const HOUR_MS = 3_600_000
const DEAD_LETTERS_MS = 14 * 24 * HOUR_MS

/** The least time for which a topic without a retention of its own keeps messages (`broker-core/src/meta/retention.rs`). */
export async function defaultRetentionMs(
  requests: AdminRequests,
  { address }: BrokerAt,
  topic: string,
  options: AdminCallOptions
): Promise<number> {
  const leastMs = topic.startsWith(DEAD_LETTER_PREFIX) ? DEAD_LETTERS_MS : 0
  try {
    const { body } = await requests.invoke(address, RequestCode.GET_BROKER_CONFIG, {}, options)
    return Math.max(leastMs, Number(parseProperties(body.toString())['fileReservedTime']) * HOUR_MS)
  } catch (error) {
    // The owner of a topic may lack the permission to read settings. Counting too many is the safe side.
    if (hasResponseCode(error, ResponseCode.NO_PERMISSION)) return leastMs
    throw error
  }
}

function namesOf(brokers: readonly BrokerAt[]): string[] {
  return brokers.map(({ brokerName }) => brokerName).sort(compareText)
}

/** @throws InvalidArgumentError if the time is missing or invalid */
export function purgeTime(options: PurgeOptions): number {
  if (options?.before === undefined) {
    throw new InvalidArgumentError('a purge needs the option before: the time up to which messages are dropped')
  }
  return epochMs('before', options.before)
}

export function sumOf(parts: readonly StoredMessages[]): StoredMessages {
  const times = parts.map(({ oldestTimestamp }) => oldestTimestamp).filter(time => time > 0)
  return {
    messages: parts.reduce((sum, { messages }) => sum + messages, 0),
    bytes: parts.reduce((sum, { bytes }) => sum + bytes, 0),
    oldestTimestamp: times.length === 0 ? 0 : Math.min(...times)
  }
}

type StorageCode = typeof RequestCode.GET_TOPIC_STORAGE | typeof RequestCode.PURGE_TOPIC

async function invoke<Code extends StorageCode>(
  requests: AdminRequests,
  broker: BrokerAt,
  code: Code,
  fields: { readonly topic: string; readonly before: number | undefined; readonly waiting?: boolean },
  options: AdminCallOptions
): Promise<Bodies.Responses[Code]> {
  try {
    return await requests.onMaster(broker, options, ({ address }) => requests.call(address, code, { fields }, options))
  } catch (cause) {
    if (!(cause instanceof NotSupportedError)) throw cause
    const limitation =
      fields.before === undefined
        ? `does not report the retention and size of topic ${fields.topic}`
        : `cannot purge topic ${fields.topic}; reset the offsets of its groups instead`
    throw new NotSupportedError(`broker ${broker.brokerName} is Apache's or an earlier release, and ${limitation}`, {
      cause
    })
  }
}
