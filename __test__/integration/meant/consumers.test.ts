/** The filters, options and arguments of consumers. */
import { after, before } from 'node:test'
import type { MessageExt, Producer, Server } from '../../../ts/index.js'
import {
  LitePullConsumer,
  LiteTopicConsumer,
  MessageSelector,
  PushConsumer,
  SimpleConsumer,
  allocateMessageQueueBalanced,
  defineTopic,
  follow,
  jsonSerializer,
  startServer
} from '../../../ts/index.js'
import { UNACKNOWLEDGED, allow } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import type { Row } from '../../support/meant.js'
import { means, meant, refused } from '../../support/meant.js'
import { until } from '../../support/until.js'

const TAGS = ['a', 'b', 'a,b', 'c d', 'last']
let server: Server
let producer: Producer
let serial = 0

before(async () => {
  server = await startServer()
  producer = await startProducer(server, { defaultTopicQueueNums: 1 })
  for (const tags of TAGS) await producer.send({ topic: 'Jobs', tags, body: '{}' })
})

after(async () => {
  await producer.shutdown()
  await server[Symbol.asyncDispose]()
})

/** Passes a value that the types forbid, as JavaScript may. */
const js = (value: unknown): never => value as never
const nothing = (): undefined => undefined
const other = (): undefined => undefined

function member(options: object = {}) {
  const consumeFromWhere = 'CONSUME_FROM_FIRST_OFFSET' as const
  return { namesrvAddr: server.nameServerAddress, consumerGroup: `group-${++serial}`, consumeFromWhere, ...options }
}

const push = (options?: object): PushConsumer => new PushConsumer(member(options))
const pull = (options?: object): LitePullConsumer => new LitePullConsumer(member(options))
const simple = (): SimpleConsumer => new SimpleConsumer(member())
const lite = (): LiteTopicConsumer => new LiteTopicConsumer({ consumerGroup: 'agents', topic: 'Chats' })

/** Calls a method with any arguments. */
function call(target: object, method: string, ...given: unknown[]): unknown {
  return Reflect.apply(Reflect.get(target, method), target, given)
}

/** The tags that arrive before the last one, which the subscription has to select. */
async function delivered(subscribe: (consumer: PushConsumer, take: (message: MessageExt) => void) => void) {
  await using consumer = push()
  const tags: unknown[] = []
  subscribe(consumer, message => void tags.push(message.tags))
  await consumer.start()
  await until('the last message arrives', () => tags.includes('last'), { everyMs: 5 })
  return tags.slice(0, -1)
}

const selected = (filter: unknown) => delivered((consumer, take) => consumer.subscribe('Jobs', js(filter), take))
const filter = (given: unknown, refusal: RegExp): Row => [
  JSON.stringify(given),
  () => push().subscribe('Jobs', js(given)),
  refused(refusal)
]
const SEVERAL = /looks like several tags.*A \|\| B/
const Spaced = defineTopic('Jobs', { 'c d': jsonSerializer(), last: jsonSerializer() })

meant('a filter', [
  ['a list', () => selected(['last', 'b']), means(['b'])],
  ['a Set', () => selected(new Set(['a', 'last'])), means(['a'])],
  ['tags in double quotes', () => selected('"a,b" || "c d" || last'), means(['a,b', 'c d'])],
  [
    'a key in double quotes',
    () => delivered((consumer, take) => consumer.subscribe('Jobs', { '"a,b"': take, last: take })),
    means(['a,b'])
  ],
  [
    'a tag of the definition without quotes',
    () => delivered((consumer, take) => consumer.subscribe(Spaced, { 'c d': take, last: take }, { partial: true })),
    means(['c d'])
  ],
  filter('a,b', /keep the double quotes around it: '"a,b"'/),
  ...['a|b', 'a;b', 'a b', 'a && b', 'a OR b', 'a，b', '(a || b)', '["a"]', ['a,b']].map(each => filter(each, SEVERAL)),
  ...['order.*', 'order.#', 'order.>', '^order', '/a/', '* || a'].map(each => filter(each, /is a pattern/)),
  ...["region = 'north'", 'amount>5', 'a IS NULL', '!a'].map(each => filter(each, /MessageSelector.bySql/)),
  ...['undefined', '${TAG}', '$TAG', '[object Object]'].map(each => filter(each, /unset variable/)),
  ...['', ' ', '||'].map(each => filter(each, /names no tag; use \* or A \|\| B/)),
  ...['"*"', '" a"', ['']].map(each => filter(each, /can match no tag/)),
  ...[[], [7]].map(each => filter(each, /must list one or more tags/)),
  ...[7, true].map(each => filter(each, /must be '\*', tags as in/)),
  ['a RegExp', () => push().subscribe('Jobs', js(/a/)), refused(/must be '\*', tags as in.*RegExp/)],
  ['a comma in a selector', () => push().subscribe('Jobs', MessageSelector.byTag('a,b')), refused(SEVERAL)],
  ['a pattern as a key', () => push().subscribe('Jobs', { 'order.*': nothing }), refused(/is a pattern/)],
  ['a comma for batches', () => push().subscribeBatches('Jobs', 'a,b', nothing), refused(SEVERAL)],
  ['a comma for assigned queues', () => pull().setSubExpressionForAssign('Jobs', 'a,b'), refused(SEVERAL)],
  ['a comma in follow()', () => follow({ topic: 'Jobs', filter: 'a,b' }), refused(SEVERAL)]
])

const ONE_TOPIC = refused(/must be one name.*one call for each/)
const SECOND = refused(/^ConfigError: topic Jobs already has a subscription, to .*'A \|\| B'/)

/** Makes each call of a method on one consumer. */
function calls(consumer: object, method: string, ...all: unknown[][]): void {
  for (const given of all) call(consumer, method, ...given)
}

for (const [name, create] of Object.entries({ push, pull, simple })) {
  const twice = (first: unknown[], second: unknown[]): void => calls(create(), 'subscribe', first, second)
  meant(`subscribe() of each kind of consumer: ${name}`, [
    ['a comma', () => call(create(), 'subscribe', 'Jobs', 'a,b'), refused(SEVERAL)],
    ['a list of topics', () => call(create(), 'subscribe', ['Jobs', 'Mails']), ONE_TOPIC],
    ['a RegExp as the topic', () => call(create(), 'subscribe', /Jobs/), ONE_TOPIC],
    ['a wildcard in the topic', () => call(create(), 'subscribe', 'Jobs*'), ONE_TOPIC],
    ["Kafka's form", () => call(create(), 'subscribe', { topics: ['Jobs'] }), ONE_TOPIC],
    ['a list for unsubscribe()', () => call(create(), 'unsubscribe', ['Jobs']), ONE_TOPIC],
    ['a second filter', () => twice(['Jobs', 'a'], ['Jobs', 'b']), SECOND],
    ['a name after a definition', () => twice([Spaced], ['Jobs']), SECOND],
    ['the same filter in another form', () => twice(['Jobs', 'b||a'], ['Jobs', ['a', 'b']]), means(undefined)],
    [
      'another filter after unsubscribe()',
      () => {
        const consumer = create()
        call(consumer, 'subscribe', 'Jobs', 'a')
        call(consumer, 'unsubscribe', 'Jobs')
        return call(consumer, 'subscribe', 'Jobs', 'b')
      },
      means(undefined)
    ]
  ])
}

async function whileRunning(...given: unknown[]): Promise<unknown> {
  await using consumer = push()
  consumer.subscribe('Jobs', 'a', nothing)
  await consumer.start()
  return call(consumer, 'subscribe', 'Jobs', ...given)
}

const twice = (first: unknown[], second: unknown[]): void =>
  calls(push(), 'subscribe', ['Jobs', '*', ...first], ['Jobs', '*', ...second])
const withOptions = (options: unknown): void => push().subscribe('Jobs', '*', nothing, js(options))
const HAS_LISTENER = refused(/^ConfigError: .* already has a listener/)
const NO_HANDLERS = refused(/takes only a topic and a filter; loop over messages\(\)/)

meant('a handler or listener', [
  ['the same handler twice', () => twice([nothing], [nothing]), means(undefined)],
  ['a second handler', () => twice([nothing], [other]), SECOND],
  ['the same handler with another order', () => twice([nothing, { orderly: true }], [nothing]), SECOND],
  ['another filter while it runs', () => whileRunning('b', nothing), means(undefined)],
  ['another handler while it runs', () => whileRunning('b', other), refused(/already has a handler.*unsubscribe/)],
  ['a second listener', () => calls(push(), 'eachMessage', [nothing], [other]), HAS_LISTENER],
  ['a second listener for lite topics', () => calls(lite(), 'eachMessage', [nothing], [other]), HAS_LISTENER],
  ['a handler for a SimpleConsumer', () => call(simple(), 'subscribe', 'Jobs', '*', nothing), NO_HANDLERS],
  ['a handler for a LitePullConsumer', () => call(pull(), 'subscribe', 'Jobs', nothing), NO_HANDLERS],
  ['orderly: false', () => withOptions({ orderly: false }), means(undefined)],
  ['true as the options', () => withOptions(true), refused(/such as { orderly: true }/)],
  ['a misspelt orderly', () => withOptions({ ordered: true }), refused(/did you mean orderly/)],
  ['a further option', () => withOptions({ orderly: true, concurrency: 5 }), refused(/no option concurrency/)],
  [
    'options without a handler',
    () => call(push(), 'subscribe', 'Jobs', '*', undefined, { orderly: true }),
    refused(/no handler/)
  ]
])

async function started(options: object): Promise<void> {
  await using consumer = push(options)
  consumer.subscribe('Jobs', '*', nothing)
  await consumer.start()
}

async function allocated(allocate: () => unknown): Promise<never> {
  const { promise, reject } = Promise.withResolvers<never>()
  await using consumer = push({ allocateMessageQueueStrategy: { name: 'own', allocate }, onError: reject })
  consumer.subscribe('Jobs', '*', nothing)
  return await Promise.all([consumer.start(), promise]).then(() => promise)
}

const POP = { consumeMode: 'POP' }
const BALANCED = { allocateMessageQueueStrategy: allocateMessageQueueBalanced }
const NEEDS_PULL = refused(/needs consumeMode 'PULL'/)
const NEEDS_TIMESTAMP = refused(/needs consumeFromWhere: 'CONSUME_FROM_TIMESTAMP'/)

meant('the options of a consumer', [
  ['a start time that would not apply', () => push({ consumeTimestamp: new Date() }), NEEDS_TIMESTAMP],
  ['the same for a LitePullConsumer', () => pull({ consumeTimestamp: new Date() }), NEEDS_TIMESTAMP],
  ['a strategy with POP', () => push({ ...POP, ...BALANCED }), NEEDS_PULL],
  ['a messageQueueListener with POP', () => push({ ...POP, messageQueueListener: nothing }), NEEDS_PULL],
  ['a pullInterval with POP', () => push({ ...POP, pullInterval: 100 }), refused(/unlike rateLimit/)],
  ['a strategy for broadcasts', () => pull({ messageModel: 'BROADCASTING', ...BALANCED }), refused(/'CLUSTERING'/)],
  ['a batch size without its listener', () => started({ consumeMessageBatchMaxSize: 8 }), refused(/subscribeBatches/)],
  ['milliseconds as consumeTimeout', () => push({ consumeTimeout: 30_000 }), refused(/minutes.*consumeTimeoutMs/)],
  ['an async recordFailure', () => push({ recordFailure: async () => undefined }), refused(/without async/)],
  ['an async strategy', () => allocated(async () => []), refused(/without async/)],
  ['a strategy that returns queue ids', () => allocated(() => [0]), refused(/must return an array of the queues/)]
])

async function ofSimple(method: string, given: (message: MessageExt) => unknown[]): Promise<unknown> {
  await using consumer = simple()
  consumer.subscribe('Jobs')
  await consumer.start()
  const [message] = await consumer.receive()
  return await call(consumer, method, ...given(message!))
}

async function ofPull(method: string, given: (message: MessageExt) => unknown[]): Promise<unknown> {
  await using consumer = pull({ onError: allow(UNACKNOWLEDGED) })
  consumer.subscribe('Jobs')
  await consumer.start()
  const message = await until('a message arrives', async () => (await consumer.poll())[0])
  return await call(consumer, method, ...given(message))
}

const { signal } = new AbortController()
const ONE_MESSAGE = refused(/takes one received message/)
const SIGNAL_OPTION = refused(/takes options such as {.*signal.*}/)
const LEVEL = refused(/takes a delay level/)

meant('the arguments of a consumer', [
  ['a count for receive()', () => ofSimple('receive', () => [10]), refused(/such as { maxMessages/)],
  ['a list for ack()', () => ofSimple('ack', message => [[message]]), ONE_MESSAGE],
  ['an error for nack()', () => ofSimple('nack', message => [message, new Error('no')]), refused(/{ error, delayMs }/)],
  ['a delay for nack()', () => ofSimple('nack', message => [message, 5_000]), refused(/{ error, delayMs }/)],
  ['a text as the invisible time', () => ofSimple('changeInvisibleTime', each => [each, '5s']), refused(/integer/)],
  ['a signal for messages()', () => ofSimple('messages', () => [signal]), SIGNAL_OPTION],
  ['a signal for a loop that pulls', () => ofPull('messages', () => [signal]), SIGNAL_OPTION],
  ['autoAck for a stream', () => ofPull('asReadable', () => [{ autoAck: true }]), refused(/no option autoAck/)],
  ['a batch for ack() after poll()', () => ofPull('ack', message => [[message]]), ONE_MESSAGE],
  ['an id for ack() after poll()', () => ofPull('ack', message => [message.msgId]), ONE_MESSAGE],
  ['null as the timeout of poll()', () => ofPull('poll', () => [null]), refused(/0 or more milliseconds/)],
  ['a count for poll()', () => ofPull('poll', () => [0, { maxMessages: 1 }]), refused(/no option maxMessages/)],
  ['false as the queues of commit()', () => ofPull('commit', () => [false]), refused(/commit\(undefined, false\)/)],
  ['options for commit()', () => ofPull('commit', () => [undefined, { persist: false }]), refused(/true or false/)],
  ['a topic for assign()', () => call(pull(), 'assign', ['Jobs']), refused(/new MessageQueue/)],
  ['milliseconds for sendMessageBack()', () => ofPull('sendMessageBack', message => [message, 5_000]), LEVEL],
  ['options as its level', () => ofPull('sendMessageBack', message => [message, { error: 'no' }]), LEVEL],
  [
    'an error as its options',
    () => ofPull('sendMessageBack', each => [each, 0, new Error('no')]),
    refused(/{ error }/)
  ],
  ['a signal for start()', () => call(push(), 'start', signal), SIGNAL_OPTION],
  ['a timeout for shutdown()', () => call(push(), 'shutdown', 5_000), SIGNAL_OPTION],
  ['an unknown option of shutdown()', () => call(push(), 'shutdown', { timeoutMs: 5 }), refused(/no option timeoutMs/)],
  ['shutdown() as the listener of a signal', () => call(push(), 'shutdown', 'SIGTERM', 15), means(undefined)],
  ['pause() as the listener of a signal', () => call(push(), 'pause', 'SIGUSR2', 12), means(undefined)],
  ['topics for pause()', () => call(push(), 'pause', [{ topic: 'Jobs' }]), refused(/whole consumer/)],
  ['a lite topic for pause()', () => call(lite(), 'pause', 'chat-1'), refused(/whole consumer/)]
])
