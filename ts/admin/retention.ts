import { toTimestamp } from '../client/queue-queries.js'
import { checkNotSystemTopic, checkTopic } from '../client/validators.js'
import { InvalidArgumentError, NotSupportedError, quoted } from '../errors.js'
import { compareText } from '../message/message-queue.js'
import { RequestCode } from '../remoting/request-code.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from './requests.js'
import { ResponseBody } from './response-body.js'

/** Some stored messages of a topic. */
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
   * Where that comes from: the topic's own setting, the default for dead letters, the topic whose POP retries it holds, or the
   * broker's `fileReservedTime`.
   */
  readonly retentionSource: 'topic' | 'deadLetters' | 'retries' | 'log'
  /** The size of the topic's files that have outlived the commit log. */
  readonly archivedBytes: number
}

/** What all brokers hold of a topic. */
export interface TopicStorage extends StoredMessages {
  /** Sorted by name. */
  readonly brokers: readonly BrokerStorage[]
}

/** Which messages a purge drops. */
export interface PurgeOptions extends AdminCallOptions {
  /** Those stored before this time, by the broker's clock. A time in the future means all that are stored now. */
  readonly before: Date | number
  /** Only counts them. @default false */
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
  fields: { readonly topic: string; readonly before: number | undefined },
  options: AdminCallOptions
): Promise<TopicStorage> {
  const brokers = await Promise.all(
    masters.map(async broker => {
      const body = await invoke(requests, broker, RequestCode.GET_TOPIC_STORAGE, fields, options)
      return {
        brokerName: broker.brokerName,
        retentionSource: body.text('retentionSource') as BrokerStorage['retentionSource'],
        ...body.numbers(['retentionMs', 'archivedBytes', ...COUNTS])
      }
    })
  )
  return { ...sumOf(brokers), brokers: brokers.sort((a, b) => compareText(a.brokerName, b.brokerName)) }
}

/** See `TopicAdmin#purge`. */
export async function purgeTopic(
  requests: AdminRequests,
  topic: string,
  options: PurgeOptions
): Promise<StoredMessages> {
  checkTopic(topic)
  checkNotSystemTopic(topic)
  const fields = { topic, before: purgeTime(options) }
  const masters = await requests.mastersOf(topic, options)
  // Also before a purge, so that it begins only if every broker has the request.
  const preview = await storageOn(requests, masters, fields, options)
  if (options.dryRun) return sumOf(preview.brokers)
  const bodies = await Promise.all(
    masters.map(broker => invoke(requests, broker, RequestCode.PURGE_TOPIC, fields, options))
  )
  return sumOf(bodies.map(body => body.numbers(COUNTS)))
}

/** @throws InvalidArgumentError for options that could drop more than was meant */
export function purgeTime(options: PurgeOptions): number {
  const unknown = Object.keys(options ?? {}).find(name => !['before', 'dryRun', 'signal'].includes(name))
  if (unknown !== undefined) {
    throw new InvalidArgumentError(`unknown option ${unknown} of a purge; valid options are before, dryRun and signal`)
  }
  if (options?.before === undefined) {
    throw new InvalidArgumentError('a purge needs the option before: the time up to which messages are dropped')
  }
  if (!['boolean', 'undefined'].includes(typeof options.dryRun)) {
    throw new InvalidArgumentError(`dryRun must be true or false, not ${quoted(options.dryRun)}`)
  }
  return toTimestamp(options.before)
}

const COUNTS = ['messages', 'bytes', 'oldestTimestamp'] as const

export function sumOf(parts: readonly StoredMessages[]): StoredMessages {
  const times = parts.map(({ oldestTimestamp }) => oldestTimestamp).filter(time => time > 0)
  return {
    messages: parts.reduce((sum, { messages }) => sum + messages, 0),
    bytes: parts.reduce((sum, { bytes }) => sum + bytes, 0),
    oldestTimestamp: times.length === 0 ? 0 : Math.min(...times)
  }
}

async function invoke(
  requests: AdminRequests,
  { brokerName, address }: BrokerAt,
  code: number,
  fields: { readonly topic: string; readonly before: number | undefined },
  options: AdminCallOptions
): Promise<ResponseBody> {
  try {
    return ResponseBody.parse('the stored messages', (await requests.invoke(address, code, { fields }, options)).body)
  } catch (cause) {
    if (!(cause instanceof NotSupportedError)) throw cause
    const lacks =
      fields.before === undefined
        ? `does not report the retention and size of topic ${fields.topic}`
        : `cannot purge topic ${fields.topic}; reset the offsets of its groups instead`
    throw new NotSupportedError(`broker ${brokerName} is Apache's or an earlier release, and ${lacks}`, { cause })
  }
}
