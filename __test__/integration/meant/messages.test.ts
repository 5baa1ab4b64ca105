/** Every field of a message, every argument of a send, and what a received message is taken for. */
import { pipeline } from 'node:stream/promises'
import { after, before } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import Long from 'long'
import { z } from 'zod'
import {
  type Admin,
  Message,
  type MessageExt,
  MessageQueue,
  MessageStore,
  Producer,
  defineTopic,
  jsonSerializer,
  startServer
} from '../../../ts/index.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { type Row, meant, means, refused } from '../../support/meant.js'
import { TemporaryDirectory } from '../../support/owned.js'

const owned = new AsyncDisposableStack()
let admin: Admin
let producer: Producer
let ofJson: Producer<unknown>
let received: MessageExt
let topics = 0

before(async () => {
  const server = owned.use(await startServer({ config: { flushDiskType: 'ASYNC_FLUSH' } }))
  admin = owned.use(await startAdmin(server))
  producer = owned.use(await startProducer(server))
  ofJson = owned.use(
    new Producer({ namesrvAddr: server.nameServerAddress, serializer: jsonSerializer(), producerGroup: 'json' })
  )
  await ofJson.start()
  received = await stored({
    body: '{"id":7}',
    tags: 'paid',
    keys: 'k',
    orderingKey: 'o',
    flag: 3,
    properties: { a: 'b' }
  })
})
after(() => owned.disposeAsync())

async function storedBy(send: (topic: string) => Promise<unknown>): Promise<MessageExt[]> {
  const topic = `Topic${topics++}`
  await send(topic)
  return Array.fromAsync(admin.messages.read(topic))
}

async function stored(fields: object, by: Producer<unknown> = producer as never): Promise<MessageExt> {
  return (await storedBy(topic => by.send({ ...fields, topic } as never)))[0]!
}

function contentOf(message: MessageExt): unknown[] {
  const { body, tags, keys, orderingKey, flag, properties } = message.toObject()
  return [`${body}`, tags, keys, orderingKey, flag, properties]
}

const send = (fields: object) => () => stored({ body: 'x', ...fields })
const sendWith =
  (...args: unknown[]) =>
  () =>
    Reflect.apply(producer.send, producer, [{ topic: 'Calls', body: 'x' }, ...args])
const dueAt = (deliverAt: unknown) => () => new Message({ topic: 'T', body: 'x', deliverAt } as never).deliverTimeMs
const named = (name: string, field: string): Row => [
  `the field ${name}`,
  send({ [name]: '7' }),
  refused(new RegExp(`has no field ${name}; did you mean ${field}\\?`))
]

const DUE = Temporal.Instant.from('2031-01-31T10:30Z')
const DUE_MS = DUE.epochMilliseconds
const NULLS = [
  'tags',
  'keys',
  'orderingKey',
  'liteTopic',
  'deduplicationId',
  'priority',
  'properties',
  'flag',
  'delayMs'
]
const COPY = ['paid', 'k', 'o', 3, { a: 'b' }]

meant('the names in a message', [
  named('key', 'orderingKey or keys'),
  ...['partition', 'partitionKey', 'shardingKey', 'messageGroup', 'MessageGroupId'].map(name =>
    named(name, 'orderingKey')
  ),
  named('delaySeconds', 'delayTimeSec'),
  named('delayUntil', 'deliverAt'),
  ...['deduplication_id', 'dedupId', 'MessageDeduplicationId'].map(name => named(name, 'deduplicationId')),
  named('lite_topic', 'liteTopic'),
  [
    "a row's own columns",
    async () => {
      const row = {
        id: 1,
        body: 'x',
        delivered_at: new Date(),
        key: null,
        site_topic: 'a',
        deduplicated_at: 1,
        group_id: 2
      }
      return contentOf(await stored(row))
    },
    means(['x', undefined, undefined, undefined, 0, {}])
  ],
  [
    'a column beside the field that it resembles',
    async () => (await send({ key: 'a', keys: null })()).keys,
    means(undefined)
  ]
])

meant('the values in a message', [
  [
    'null as no value',
    async () =>
      contentOf(await send(Object.fromEntries([...NULLS, 'deliverAt', 'waitStoreMsgOK'].map(name => [name, null])))()),
    means(['x', undefined, undefined, undefined, 0, {}])
  ],
  ...['tags', 'keys', 'orderingKey', 'deduplicationId'].flatMap((name): Row[] => [
    [`a number as ${name}`, send({ [name]: 7 }), refused(new RegExp(`${name} must be a string`))],
    [`a Set as ${name}`, send({ [name]: new Set(['a']) }), refused(new RegExp(`${name} must be a string`))]
  ]),
  ['a list of tags', send({ tags: ['a', 'b'] }), refused(/tags must be a string/)],
  ['numbers as keys', send({ keys: [1, 2] }), refused(/array of strings/)],
  ['a number as liteTopic', send({ liteTopic: 7 }), refused(/lite ?topic/i)],
  [
    'a number as topic',
    () => producer.send({ topic: 7, body: 'x' } as never),
    refused(/topic must be a string, not 7/)
  ],
  ['a topic and a body as two arguments', () => producer.send('T' as never), refused(/such as \{ topic, body \}/)],
  ['an object as a body without a serializer', send({ body: { id: 1 } }), refused(/option serializer/)],
  ["'false' as waitStoreMsgOK", send({ waitStoreMsgOK: 'false' }), refused(/must be true or false/)],
  ['a text as flag', send({ flag: '1' }), refused(/flag must be a signed 32-bit integer/)],
  ['a number as a property', send({ properties: { a: 1 } }), refused(/must be non-blank strings/)],
  ...[new Headers({ a: 'b' }), new URLSearchParams('a=b'), new Set(['a']), [['a', 'b']]].map((properties): Row => [
    `${properties.constructor.name} as properties`,
    send({ properties }),
    refused(/Object\.fromEntries/)
  ]),
  ['a promise as properties', send({ properties: Promise.resolve({}) }), refused(/must be an object or a Map/)],
  ['a text as delayMs', send({ delayMs: '10s' }), refused(/delayMs must be a non-negative integer/)],
  [
    'a Duration as delayMs',
    send({ delayMs: Temporal.Duration.from('PT1H') }),
    refused(/delayMs must be a non-negative/)
  ],
  ['a time as delayMs', send({ delayMs: DUE_MS }), refused(/use deliverAt/)],
  ['a time as delayTimeSec', send({ delayTimeSec: DUE_MS / 1_000 }), refused(/use deliverAt/)],
  ['a duration as delayTimeLevel', send({ delayTimeLevel: 5_000 }), refused(/use delayMs/)],
  ['two delays under both names', send({ delayMs: 1_000, delayTimeMs: 2_000 }), refused(/a message has one delay/)],
  ['a duration as deliverAt', send({ deliverAt: 60_000 }), refused(/use delayMs/)],
  ['seconds as deliverAt', send({ deliverAt: DUE_MS / 1_000 }), refused(/in seconds: multiply it by 1000/)],
  ['a Date made of seconds', send({ deliverAt: new Date(DUE_MS / 1_000) }), refused(/in seconds/)],
  ['microseconds as deliverAt', send({ deliverAt: DUE_MS * 1_000 }), refused(/in microseconds/)],
  ['an invalid Date as deliverAt', send({ deliverAt: new Date(NaN) }), refused(/not an invalid Date/)],
  [
    'a time without a zone',
    send({ deliverAt: Temporal.PlainDateTime.from('2031-01-31') }),
    refused(/Temporal\.ZonedDateTime/)
  ],
  ['a text as deliverAt', send({ deliverAt: '2031-01-31' }), refused(/deliverAt must be a Date/)],
  ['true as deliverAt', send({ deliverAt: true }), refused(/deliverAt must be a Date/)],
  ['an Instant', dueAt(DUE), means(DUE_MS)],
  ['a ZonedDateTime', dueAt(DUE.toZonedDateTimeISO('Asia/Shanghai')), means(DUE_MS)],
  ['a fraction of a millisecond', dueAt(DUE_MS - 0.5), means(DUE_MS)],
  ...[BigInt(DUE_MS), Long.fromNumber(DUE_MS), `${DUE_MS}`].map((column): Row => [
    `milliseconds as ${column.constructor.name}`,
    dueAt(column),
    means(DUE_MS)
  ])
])

meant('the arguments of a send', [
  [
    'a callback before its timeout',
    sendWith((_error: unknown, _result: unknown) => undefined, 3_000),
    refused(/callback comes last/)
  ],
  ['a short callback before its timeout', sendWith(() => undefined, 3_000), refused(/callback comes last/)],
  ["Java's SendCallback", sendWith({ onSuccess: () => undefined }), refused(/a function \(error, result\)/)],
  ['a bare signal', sendWith(new AbortController().signal), refused(/\{ timeoutMs, signal \}/)],
  ['a text as timeout', sendWith('3000'), refused(/timeout in milliseconds/)],
  ['a delay among the options', sendWith({ delayMs: 1_000 }), refused(/no option delayMs/)],
  ['a plain object as queue', sendWith({ topic: 'Calls', brokerName: 'a', queueId: 0 }), refused(/new MessageQueue/)],
  ['a selector that returns an index', sendWith(() => 0, undefined), refused(/did not return a queue/)],
  [
    'a text as queue id',
    () => new MessageQueue('Calls', 'a', '1' as never),
    refused(/new MessageQueue\(topic, brokerName, queueId\)/)
  ],
  [
    'a bare queue for sendBatch()',
    () => producer.sendBatch([made()], new MessageQueue('T', 'a', 0) as never),
    refused(/new MessageQueue|messageQueue/)
  ],
  ['a time for shutdown()', () => producer.shutdown(5_000 as never), refused(/takes options such as \{ signal \}/)],
  ...[0, { rows: 1 }].map((given): Row => [
    `shutdown() as a listener that gets ${JSON.stringify(given)}`,
    () => new Producer({ producerGroup: 'idle', namesrvAddr: '127.0.0.1:1' }).shutdown(given as never),
    means(undefined)
  ]),
  ['a timeout for flush()', () => producer.flush({ timeoutMs: 5 } as never), refused(/no option timeoutMs/)],
  ['a Map as the options of a producer', () => new Producer(new Map() as never), refused(/must be an object/)]
])

const ID = 1934567890123456781n
const WITH_ID = `{"ids":[${ID},-${ID}],"safe":9007199254740991,"float":1e21,"text":"${ID}"}`
const PARSED = { ids: [ID, -ID], safe: 9007199254740991, float: 1e21, text: `${ID}` }
const read = (parse: (message: MessageExt) => unknown) => async () => parse(await stored({ body: WITH_ID }))
const bodyOf = (body: unknown) => async () => `${(await stored({ body }, ofJson)).body}`

meant('a body in JSON', [
  ['a 64-bit integer in json()', read(message => message.json()), means(PARSED)],
  ['a 64-bit integer for a deserializer', read(({ body }) => jsonSerializer().deserialize(body, 'T')), means(PARSED)],
  [
    'a 64-bit integer for a schema',
    read(message => defineTopic(message.topic, z.object({ ids: z.array(z.coerce.bigint()) })).read(message).value),
    means({ ids: PARSED.ids })
  ],
  [
    'a 64-bit integer for a schema of numbers',
    read(message => defineTopic(message.topic, z.object({ ids: z.array(z.number()) })).read(message).value),
    refused(/expected number, received bigint/)
  ],
  ['a bigint that is sent', bodyOf({ id: ID }), means(`{"id":${ID}}`)],
  ['bytes for a serializer', bodyOf(Buffer.from('x')), refused(/the body is bytes.*json\(\)/)],
  ['toObject() for a serializer', () => stored(received.toObject(), ofJson), refused(/the body is bytes/)]
])

const written =
  (chunk: () => unknown, options: object = {}) =>
  async () => {
    const all = await storedBy(topic => pipeline([chunk()], ofJson.asWritable({ topic, ...options })))
    return all.map(({ body }) => `${body}`)
  }
const mail = () => ({ recipient: 'a', body: 'b' })

meant('a chunk of a stream with a serializer', [
  ['a value with a field body', written(mail), refused(/the field recipient: .*chunks: 'values'/)],
  ['a value with a topic and a body', written(() => ({ topic: 'News', ...mail() })), refused(/the field recipient/)],
  ["that value with chunks: 'values'", written(mail, { chunks: 'values' }), means(['{"recipient":"a","body":"b"}'])],
  ["that value with chunks: 'messages'", written(mail, { chunks: 'messages' }), means(['"b"'])],
  ['a message', written(() => ({ body: 'b', tags: 'a' })), means(['"b"'])],
  ['a spread message', written(() => ({ ...received })), means(['{"id":7}'])]
])

const spread = (fields: () => object, by?: () => Producer<unknown>) => async () =>
  contentOf(await stored({ ...received, ...fields() }, by?.()))
const made = (fields: object = {}) => new Message({ topic: 'T', body: 'x', ...fields })

meant('a message as an object', [
  ['a spread', spread(() => ({})), means(['{"id":7}', ...COPY])],
  // The second call knows the spread's fields, and must not take it for a plain message.
  ...['a new body', 'a new body again'].map((given): Row => [
    `a spread with ${given}`,
    spread(() => ({ body: 'new' })),
    means(['new', ...COPY])
  ]),
  ['a spread without tags', spread(() => ({ tags: undefined })), means(['{"id":7}', undefined, ...COPY.slice(1)])],
  [
    'a spread for a serializer',
    spread(
      () => ({ body: received.body }),
      () => ofJson
    ),
    means(['{"id":7}', ...COPY])
  ],
  [
    'a spread with a value',
    spread(
      () => ({ body: { id: 8 } }),
      () => ofJson
    ),
    means(['{"id":8}', ...COPY])
  ],
  [
    'a spread in a list',
    async () => (await storedBy(topic => producer.sendBatch([{ ...received, topic, body: 'new' }]))).map(contentOf),
    means([['new', ...COPY]])
  ],
  ['a spread for a Message', () => new Message({ ...received, topic: 'T', body: 'x' }).tags, means('paid')],
  [
    'a spread for a store',
    async () => {
      await using directory = new TemporaryDirectory()
      await using store = await MessageStore.open({ directory: directory.path })
      await store.put({ ...received, topic: 'T', body: 'new' })
      return (await Array.fromAsync(store.log())).map(contentOf)
    },
    means([['new', ...COPY]])
  ],
  ['a misspelt field beside a spread', spread(() => ({ tag: 'new' })), refused(/did you mean tags/)],
  ['a new value beside a spread', spread(() => ({ value: { id: 8 } })), refused(/did you mean body/)],
  ['a spread of a Message', () => stored({ ...made({ tags: 'a' }), body: 'y' }), refused(/clone\(\)/)],
  [
    'a comparison of received messages',
    async () => {
      const [again] = await Array.fromAsync(admin.messages.read(received.topic))
      const twins = await storedBy(topic => producer.send(['a', 'b'].map(tags => ({ topic, body: 'x', tags }))))
      return [
        isDeepStrictEqual(received, again),
        isDeepStrictEqual(received, received.clone()),
        isDeepStrictEqual(twins[0], twins[1])
      ]
    },
    means([true, true, false])
  ],
  [
    'a comparison of messages to send',
    () => {
      const others = [{ body: 'y' }, { tags: 'a' }, { keys: 'a' }, { properties: { a: 'b' } }].map(made)
      return [made().clone(), ...others].map(other => isDeepStrictEqual(made(), other))
    },
    means([true, false, false, false, false])
  ]
])
