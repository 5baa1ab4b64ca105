/** Pages through the messages that one broker has with a key. */
import { NotSupportedError, quoted } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import { KEY_SEPARATOR } from '../message/properties.js'

/** A query by key. */
export interface KeyQuery {
  readonly key: string
  /** How many messages the caller expects to take from each broker. */
  readonly maxNum: number
  /** The inclusive range of store times, in epoch milliseconds. */
  readonly beginTimestamp: number
  readonly endTimestamp: number
}

/** A broker's response to one query. */
export interface KeyPage {
  readonly messages: readonly MessageExt[]
  /** The `before` of the next page, or `'0'` after the last. Apache's broker and earlier releases send none. */
  readonly nextBefore?: string | undefined
}

/** Sends one query. `before` is a position in the commit log. */
export type AskForPage = (query: KeyQuery & { readonly before: string }) => Promise<KeyPage>

/** The `before` of a first page: Java's `Long.MAX_VALUE`. */
export const LOG_END = '9223372036854775807'
/** The most that a broker returns for one query, unless its `maxMsgsNumBatch` is changed. */
const USUAL_PAGE = 64
const LARGEST_PAGE = 1_000
/** Apache's broker compares times that it has rounded down by up to this (`store/index/IndexFile.java`). */
const INDEX_RESOLUTION_MS = 1_000

/**
 * Yields the messages of a topic that match, the newest first, and asks for a page only when it is needed.
 *
 * @throws NotSupportedError on reaching a second with more matches than a broker that pages by time can return
 */
export async function* keyMatches(
  ask: AskForPage,
  [brokerName, topic]: readonly [brokerName: string, topic: string],
  { key, maxNum, beginTimestamp, endTimestamp }: KeyQuery
): AsyncGenerator<MessageExt, void, void> {
  const first = { key, beginTimestamp: Math.max(0, beginTimestamp - INDEX_RESOLUTION_MS), endTimestamp }
  let query = { ...first, maxNum: Math.min(maxNum, LARGEST_PAGE), before: LOG_END }
  let oldest: MessageExt | undefined
  let lastLength = 0
  // A broker that pages by time does not say that it has cut a page. Only its length can show that.
  const cutLengths = new Set([USUAL_PAGE, LARGEST_PAGE])
  for (;;) {
    const { messages, nextBefore } = await ask(query)
    const unseen = messages.filter(({ commitLogOffset }) => oldest?.commitLogOffset.gt(commitLogOffset) ?? true)
    for (const message of unseen.sort((a, b) => b.commitLogOffset.compare(a.commitLogOffset))) {
      if (message.storeTimestamp < beginTimestamp) return
      oldest = message
      if (message.storeTimestamp <= endTimestamp && hasKey(message, topic, key)) yield message
    }
    if (nextBefore === '0') return
    if (nextBefore !== undefined) {
      query = { ...query, maxNum: LARGEST_PAGE, before: nextBefore }
      continue
    }
    if (oldest === undefined) return
    if (unseen.length === 0 && cutLengths.has(messages.length)) throw tooDense(brokerName, oldest, key, messages.length)
    if (unseen.length === 0) return
    if (lastLength > 0 && lastLength !== maxNum) cutLengths.add(lastLength)
    lastLength = messages.length
    query = { ...query, maxNum: LARGEST_PAGE, endTimestamp: Math.min(oldest.storeTimestamp, endTimestamp) }
  }
}

/** The first `count` that a generator yields. It is not asked for more. */
export async function firstOf<T>(items: AsyncIterable<T>, count: number): Promise<T[]> {
  const taken: T[] = []
  if (count < 1) return taken
  for await (const item of items) if (taken.push(item) >= count) break
  return taken
}

/** Brokers match hashes, which may collide. */
function hasKey(message: MessageExt, topic: string, key: string): boolean {
  return message.storedTopic === topic && message.keys?.split(KEY_SEPARATOR).includes(key) === true
}

function tooDense(brokerName: string, oldest: MessageExt, key: string, count: number): NotSupportedError {
  const time = new Date(oldest.storeTimestamp).toISOString()
  return new NotSupportedError(
    `topic ${oldest.storedTopic} has ${count} or more messages with the key ${quoted(key)} within a second of ${time} on broker ${brokerName}, which returns only that many (maxMsgsNumBatch) and cannot page within a second: read the topic by time to get all of them, or ask for fewer`
  )
}
