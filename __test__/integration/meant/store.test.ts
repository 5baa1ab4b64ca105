/** The options and arguments of a `MessageStore`. */
import { join } from 'node:path'
import { after, before } from 'node:test'
import { pathToFileURL } from 'node:url'
import Long from 'long'
import { type MessageExt, MessageStore } from '../../../ts/index.js'
import { means, meant, refused } from '../../support/meant.js'
import { TemporaryDirectory } from '../../support/owned.js'

const home = new TemporaryDirectory()
const topic = 'Orders'
const SMALL = { commitLogFileBytes: 1 << 20 }
const NULLS = { tags: null, keys: null, properties: null, waitStoreMsgOK: null }
let store: MessageStore

before(async () => {
  store = await MessageStore.open({ directory: join(home.path, 'shared'), ...SMALL })
  await store.put(['A', 'B', 'C'].map(tags => ({ topic, tags, keys: 'order-1', body: tags })))
})

after(async () => {
  await store.close()
  home[Symbol.dispose]()
})

/** Passes a value that the types forbid. */
const untyped = (value: unknown): never => value as never

async function directoryOf(options: object): Promise<string> {
  await using opened = await MessageStore.open(untyped({ ...SMALL, ...options }))
  return opened.directory
}

const textOf = (messages: readonly MessageExt[]): string => messages.map(({ body }) => String(body)).join('')
const open = (options: object) => () => directoryOf({ directory: join(home.path, 'refused'), ...options })
const put = (fields: object, options?: unknown) => () =>
  store.put({ topic: 'Other', body: 'x', ...fields }, untyped(options))
const get = (fields: object) => () => textOf(store.get({ topic, offset: 0, ...fields }).messages)
const query = (fields: object) => () => textOf(store.query({ topic, key: 'order-1', ...fields }).messages)
const queue = (range: unknown) => async () => textOf(await Array.fromAsync(store.queue(topic, 0, untyped(range))))

const spaced = join(home.path, 'my store')

meant('MessageStore.open()', [
  ['a URL as the directory', open({ directory: pathToFileURL(spaced) }), means(spaced)],
  ['the text of a URL as the directory', open({ directory: pathToFileURL(spaced).href }), refused(/a URL object/)],
  ['the URL of a bucket', open({ directory: 's3://bucket/store' }), refused(/a local path or a URL object/)],
  ['a path that begins with ~', open({ directory: '~/store' }), refused(/only a shell expands/)],
  ['null as the directory', open({ directory: null }), refused(/must be a directory path, not null/)],
  ['a path as the options', () => MessageStore.open(untyped('data')), refused(/must be an object/)],
  ['a Map as the options', () => MessageStore.open(untyped(new Map())), refused(/an object, not .* Map/)],
  ['dataDir', open({ dataDir: 'data' }), refused(/did you mean directory/)],
  ['readonly', open({ readonly: true }), refused(/did you mean readOnly/)],
  ['a boolean as text', open({ readOnly: 'false' }), refused(/true or false.*did you mean false/)],
  ['a number as text', open({ flushIntervalMs: '100' }), refused(/did you mean 100/)],
  ['a Long as a size', open({ maxMessageBytes: Long.fromInt(1_024) }), refused(/a whole number, not .* Long/)],
  ['a fraction as diskFullRatio', open({ diskFullRatio: 0.9 }), refused(/it takes 1 to 100/)],
  ['sync as flushDiskType', open({ flushDiskType: 'sync_flush' }), refused(/did you mean SYNC_FLUSH/)],
  ['a host name as storeHost', open({ storeHost: 'localhost:10911' }), refused(/must be ip:port/)]
])

meant('a put', [
  ['a queue id as text', put({ queueId: '1' }), refused(/queueId must be a whole number .*, not "1"/)],
  ['null as the queue id', put({ queueId: null }), refused(/queueId must be a whole number .*, not null/)],
  ['null for optional fields', async () => (await put(NULLS)()).status, means('PUT_OK')],
  ["Kafka's partition", put({ partition: 1 }), refused(/did you mean queueId/)],
  ['an object as the body', put({ body: { id: 1 } }), refused(/body must be a string or bytes/)],
  ['pairs as properties', put({ properties: [['a', 'b']] }), refused(/properties must be an object or a Map/)],
  ['a promise as properties', put({ properties: Promise.resolve({}) }), refused(/an object or a Map/)],
  ['a URL as bornHost', put({ bornHost: new URL('tcp://127.0.0.1:1') }), refused(/bornHost must be ip:port/)],
  ['a Map as the message', () => store.put(untyped(new Map())), refused(/message must be an object, not .* Map/)],
  ['a Set of messages', () => store.putBatch(untyped(new Set())), refused(/messages must be an array/)],
  ['a list for append()', () => store.append(untyped([{ topic, body: 'x' }])), refused(/an object, not a list/)],
  ['an offset as the options', put({}, 9), refused(/options must be an object, not 9/)],
  ['a Map as the options', put({}, new Map([['expectedOffset', 9]])), refused(/options must be an object/)],
  ['a misspelt option', put({}, { expectedOfset: 9 }), refused(/did you mean expectedOffset/)],
  ['null as expectedOffset', put({}, { expectedOffset: null }), refused(/expectedOffset must be .*, not null/)],
  ['a bigint as expectedOffset', put({}, { expectedOffset: 9n }), refused(/^OffsetConflictError/)]
])

meant('get()', [
  ['a bigint as the offset', get({ offset: 1n }), means('BC')],
  ['a Long as the offset', get({ offset: Long.ONE }), means('BC')],
  ['a fraction as the offset', get({ offset: 1.5 }), refused(/offset must be a 64-bit integer/)],
  ['a count as text', get({ maxCount: '2' }), refused(/maxCount must be a number/)],
  ['Infinity as the count', get({ maxCount: Infinity }), means('ABC')],
  ['limit', get({ limit: 2 }), refused(/did you mean maxCount/)],
  ['tag', get({ tag: 'A' }), refused(/did you mean tags/)],
  ['a tag between spaces', get({ tags: ' A ' }), means('A')],
  ['an empty expression', get({ tags: '' }), means('ABC')],
  ['a star between spaces', get({ tags: ' * ' }), means('ABC')],
  ['a star among tags', get({ tags: 'A || *' }), means('ABC')],
  ['a star in a list', get({ tags: ['*'] }), refused(/pass an expression without the array/)],
  ['an expression in a list', get({ tags: ['A || B'] }), refused(/pass an expression without the array/)],
  ['a Set of tags', get({ tags: new Set('AB') }), refused(/tags must be a string or an array/)],
  ['a number as a tag', get({ tags: [1] }), refused(/each of tags must be a string/)]
])

meant('query()', [
  ['a number as the key', query({ key: 1 }), refused(/key must be a non-empty string/)],
  ['keys', query({ keys: 'order-1' }), refused(/did you mean key\?/)],
  ['from', query({ from: new Date() }), refused(/did you mean begin/)],
  ['a bigint as before', query({ before: 1n }), means('A')]
])

meant('a loop', [
  ['a bigint and a Long as offsets', queue({ from: 1n, to: Long.fromInt(2) }), means('B')],
  ['a start that counts from the end', queue({ from: -1 }), refused(/from must be an offset from 0.*, not -1/)],
  ['an end that counts from the end', queue({ to: -1 }), refused(/to must be an offset from 0/)],
  ['milliseconds as an offset', queue({ from: Date.now() }), refused(/from must be an offset, or a time as a Date/)],
  ['an Instant', queue({ to: Temporal.Instant.from('2020-01-01T00:00Z') }), means('')],
  ['an offset as the range', queue(1), refused(/range must be an object, not 1/)],
  ['a Date as the range', queue(new Date()), refused(/range must be an object, not .* Date/)],
  ['a signal as the range', queue(AbortSignal.abort()), refused(/range must be an object/)],
  ['a Map as the range', queue(new Map([['from', 1]])), refused(/range must be an object/)],
  ['start', queue({ start: 1 }), refused(/did you mean from/)],
  ['a controller as the signal', queue({ signal: new AbortController() }), refused(/AbortSignal/)],
  ['a range as the queue id', () => store.queue(topic, untyped({ from: 1 })).next(), refused(/queueId must be/)],
  ['a topic for log()', () => store.log(untyped(topic)).next(), refused(/range must be an object/)]
])

meant('the other calls of a store', [
  ['a queue as the topic', () => store.maxOffset(untyped({ topic, queueId: 1 })), refused(/topic must be a string/)],
  ['truncate() without a queue id', () => store.truncate(topic, 2, untyped(undefined)), refused(/before must be/)],
  ['truncate() from the end', () => store.truncate(topic, 0, -1), refused(/before must be an offset, from 0/)],
  ["Java's boundary", () => store.offsetByTime(topic, 0, 0, untyped('UPPER')), refused(/'lower' or 'upper'/)],
  ['a bigint for messageAt()', () => String(store.messageAt(0n)?.body), means('A')],
  ['digits for messageAt()', () => store.messageAt('0'), refused(/an offset message id has 32 or 56/)]
])
