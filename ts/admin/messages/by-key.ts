/** Finds the messages of a topic in the key indexes of its brokers. */
import type { KeyPage, KeyQuery } from '../../client/key-matches.js'
import { keyMatches } from '../../client/key-matches.js'
import { checkKey, messagesIn } from '../../client/stored-messages.js'
import { InvalidArgumentError, NotSupportedError, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { compareText } from '../../message/message-queue.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { type TimeLike, epochMs } from '../../time.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, RequestParts } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'

/** The time range of a lookup by key. */
export interface KeyLookupOptions extends AdminCallOptions {
  /** Stored at or after this time. @default the oldest message */
  readonly begin?: TimeLike | undefined
  /** Stored at or before this time. @default the newest message */
  readonly end?: TimeLike | undefined
}

/** The options of `messages.findByKey()`. */
export interface FindByKeyOptions extends KeyLookupOptions {
  /** Returns only the newest this many of each broker. @default 32 */
  readonly max?: number | undefined
}

/** The result of `messages.findByKey()`, oldest first. */
export type KeyMatches = MessageExt[] & {
  /** Set if `max` has left older messages out. Apache's broker may have none, if its page is full. */
  readonly hasMore?: true
}

/** What a message is sorted by among the messages of all brokers. */
export type StoredAt = Pick<MessageExt, 'storeTimestamp' | 'brokerName' | 'commitLogOffset'>

const DEFAULT_MAX = 32
/** The most records that brokers return for one id by default. */
const MAX_WITH_ID = 64

export async function findByKey(
  requests: AdminRequests,
  topic: string,
  key: string,
  options: FindByKeyOptions
): Promise<KeyMatches> {
  const max = checkedMax(options.max) ?? DEFAULT_MAX
  const query = queryOf(key, max + 1, options)
  const brokers = await requests.mastersOf(topic, options)
  const parts = await Promise.all(brokers.map(each => newest(withKey(requests, each, topic, query, options), max)))
  const found = parts.flatMap(({ messages }) => messages).sort(compareStored)
  return parts.some(({ hasMore }) => hasMore) ? Object.assign(found, { hasMore: true as const }) : found
}

async function newest(
  matches: AsyncIterable<MessageExt>,
  max: number
): Promise<{ messages: MessageExt[]; hasMore: boolean }> {
  const messages: MessageExt[] = []
  try {
    for await (const message of matches) {
      if (messages.length === max) return { messages, hasMore: true }
      messages.push(message)
    }
  } catch (error) {
    // A broker that cannot page further has still returned all that was asked for.
    if (error instanceof NotSupportedError && messages.length === max) return { messages, hasMore: true }
    throw error
  }
  return { messages, hasMore: false }
}

export async function* readByKey(
  requests: AdminRequests,
  topic: string,
  key: string,
  options: KeyLookupOptions
): AsyncGenerator<MessageExt, void, void> {
  const query = queryOf(key, Infinity, options)
  const brokers = await requests.mastersOf(topic, options)
  const sources = brokers.map(broker => withKey(requests, broker, topic, query, options))
  const heads = await Promise.all(sources.map(async source => (await source.next()).value ?? undefined))
  for (;;) {
    const latest = heads
      .filter(head => head !== undefined)
      .sort(compareStored)
      .at(-1)
    if (latest === undefined) return
    yield latest
    const at = heads.indexOf(latest)
    heads[at] = (await sources[at]!.next()).value ?? undefined
  }
}

/** The oldest first. */
export function compareStored(a: StoredAt, b: StoredAt): number {
  return (
    a.storeTimestamp - b.storeTimestamp ||
    compareText(a.brokerName, b.brokerName) ||
    a.commitLogOffset.compare(b.commitLogOffset)
  )
}

/** @param maxNum how many messages the caller expects to take from a broker */
export function queryOf(key: string, maxNum: number, { begin, end }: KeyLookupOptions = {}): KeyQuery {
  checkKey(key)
  const [beginTimestamp, endTimestamp] = [epochMs('begin', begin ?? 0), epochMs('end', end ?? Infinity)]
  return { key, maxNum, beginTimestamp, endTimestamp }
}

/** The messages of a topic on one broker that have a key, the newest first. */
export function withKey(
  requests: AdminRequests,
  broker: BrokerAt,
  topic: string,
  query: KeyQuery,
  options: AdminCallOptions
): AsyncGenerator<MessageExt, void, void> {
  const common = { topic, _UNIQUE_KEY_QUERY: false, indexType: 'K' }
  return keyMatches(page => ask(requests, broker, { ...common, ...page }, options), [broker.brokerName, topic], query)
}

/** The newest records of a topic on one broker that have an id. */
export async function withId(
  requests: AdminRequests,
  broker: BrokerAt,
  topic: string,
  msgId: string,
  options: AdminCallOptions
): Promise<MessageExt[]> {
  const range = { maxNum: MAX_WITH_ID, beginTimestamp: 0, endTimestamp: Number.MAX_SAFE_INTEGER }
  const fields = { topic, key: msgId, ...range, _UNIQUE_KEY_QUERY: true, indexType: 'U' }
  const { messages } = await ask(requests, broker, fields, options)
  // Brokers match hashes, which may collide.
  return messages.filter(each => each.topic === topic && each.msgId === msgId)
}

/** @throws InvalidArgumentError unless it is absent or a count */
export function checkedMax(max: number | undefined): number | undefined {
  if (max === undefined || max === Infinity || (Number.isInteger(max) && max > 0)) return max
  throw new InvalidArgumentError(`max must be a whole number, 1 or more, not ${quoted(max)}`)
}

async function ask(
  requests: AdminRequests,
  { brokerName, address }: BrokerAt,
  fields: NonNullable<RequestParts['fields']>,
  options: AdminCallOptions
): Promise<KeyPage> {
  try {
    const { body, extFields } = await requests.invoke(address, RequestCode.QUERY_MESSAGE, { fields }, options)
    return { messages: messagesIn(body, brokerName), nextBefore: extFields['nextBefore'] }
  } catch (error) {
    if (hasResponseCode(error, ResponseCode.QUERY_NOT_FOUND)) return { messages: [], nextBefore: '0' }
    throw error
  }
}
