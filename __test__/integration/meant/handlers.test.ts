/** What handlers, listeners and the callbacks of a consumer return and throw. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Subject, defer, of, throwError } from 'rxjs'
import { describeFault } from '../../../ts/diagnostics.js'
import type { Admin, MessageExt, Producer, PushConsumerOptions, Server } from '../../../ts/index.js'
import { LiteTopicConsumer, NonRetryableError, PushConsumer, startServer } from '../../../ts/index.js'
import { threadHandler } from '../../../ts/threads/threads.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import type { Row } from '../../support/meant.js'
import { means, meant, refused } from '../../support/meant.js'
import { until } from '../../support/until.js'

const DAY_MS = 86_400_000
const directory = mkdtempSync(join(tmpdir(), 'meant-handlers-'))
let server: Server
let producer: Producer
let admin: Admin
let serial = 0

before(async () => {
  server = await startServer({ clock: 'virtual' })
  producer = await startProducer(server)
  admin = await startAdmin(server)
  await admin.topics.create('Jobs', { readQueueNums: 1, writeQueueNums: 1 })
  await admin.apply({ topics: { Chats: { queues: 1, attributes: { 'message.type': 'LITE' } } } })
  await producer.send({ topic: 'Jobs', body: 'job' })
  await producer.send({ topic: 'Chats', liteTopic: 'chat', body: 'job' })
})

after(async () => {
  await Promise.all([producer.shutdown(), admin.shutdown()])
  await server[Symbol.asyncDispose]()
  rmSync(directory, { recursive: true })
})

/** JavaScript may pass any function. */
type Work = (...given: never[]) => unknown
type Options = Partial<PushConsumerOptions> & { namesrvAddr: string; consumerGroup: string }
type Kind = (options: Options, work: never) => Promise<PushConsumer | LiteTopicConsumer> | PushConsumer

function push(register: (consumer: PushConsumer, work: never) => void, own: Partial<Options> = {}): Kind {
  return (options, work) => {
    const consumer = new PushConsumer({ consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', ...options, ...own })
    register(consumer, work)
    return consumer
  }
}

function listening(options?: { orderly: true }): Kind {
  return push((consumer, work) => {
    consumer.subscribe('Jobs')
    consumer.registerMessageListener(work, options!)
  })
}

const KINDS = {
  handler: push((consumer, work) => consumer.subscribe('Jobs', '*', work)),
  pop: push((consumer, work) => consumer.subscribe('Jobs', '*', work), { consumeMode: 'POP' }),
  batch: push((consumer, work) => consumer.subscribeBatches('Jobs', '*', work, { maxWaitMs: 0 })),
  listener: listening(),
  orderly: listening({ orderly: true }),
  async lite(options, work) {
    const consumer = new LiteTopicConsumer({ ...options, topic: 'Chats' })
    consumer.eachMessage(work)
    await consumer.subscribe('chat')
    return consumer
  }
} satisfies Record<string, Kind>

interface Run {
  readonly kind?: Kind
  readonly options?: Pick<PushConsumerOptions, 'retry' | 'deserializer'>
}

/** Starts a new group, which gets one message. */
async function start(work: Work, { kind = KINDS.handler, options }: Run) {
  const group = `group-${++serial}`
  const errors: string[] = []
  const consumer = await kind(
    {
      namesrvAddr: server.nameServerAddress,
      consumerGroup: group,
      retry: { attempts: 1 },
      onError: (error, doing) => void errors.push(describeFault(error, doing, undefined)),
      ...options
    },
    work as never // The kinds differ in the types of their handlers.
  )
  const calls: { success: boolean; atMs: number }[] = []
  consumer.registerConsumeMessageHook({
    hookName: 'calls',
    consumeMessageBefore: () => undefined,
    consumeMessageAfter: ({ success }) => void calls.push({ success, atMs: Number(server.clock!.now) })
  })
  await consumer.start()
  await until('the call has ended', () => calls.length > 0, { everyMs: 5 })
  return { group, errors, calls, [Symbol.asyncDispose]: () => consumer.shutdown() }
}

async function reasonIn(group: string): Promise<string> {
  const firstLetter = async (): Promise<MessageExt | undefined> =>
    (await Array.fromAsync(admin.messages.deadLetters(group)))[0]
  const { failure } = await until('there is a dead letter', firstLetter, { everyMs: 10 })
  return `${failure?.name}: ${failure?.message}`
}

/** Resolves to `'done'`, or to the reason of the dead letter. */
async function outcomeOf(work: Work, how: Run = {}): Promise<string> {
  await using run = await start(work, how)
  return run.calls[0]!.success ? 'done' : await reasonIn(run.group)
}

/** Rejects with the reason of the dead letter. */
async function consume(work: Work, how?: Run): Promise<void> {
  const outcome = await outcomeOf(work, how)
  if (outcome !== 'done') throw new Error(outcome)
}

async function decline(): Promise<never> {
  await nextTurn()
  throw new Error('declined')
}

function throwing(thrown: unknown): Work {
  return () => Promise.reject(thrown)
}

const DONE = means('done')
const DECLINED = means('Error: declined')

for (const [name, kind] of Object.entries(KINDS)) {
  meant(`the result of each kind of handler: ${name}`, [
    ['an Observable', () => outcomeOf(() => defer(decline), { kind }), DECLINED],
    ['a list with an error', () => outcomeOf(() => [1, new Error('declined')], { kind }), DECLINED],
    ['a list of promises from an async function', () => outcomeOf(async () => [of(1), decline()], { kind }), DECLINED],
    [
      'a done callback',
      () => consume((_job, done: Work) => done(), { kind }),
      refused(/takes a callback, done.*promise/)
    ]
  ])
}

/** Without hooks, a call takes another path. */
async function reportOf(work: Work): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>()
  const options = { namesrvAddr: server.nameServerAddress, consumerGroup: `group-${++serial}` }
  // The kinds differ in the types of their handlers.
  await using consumer = await KINDS.handler({ ...options, onError: error => resolve(error.message) }, work as never)
  await consumer.start()
  return await promise
}

const result = (given: string, value: unknown): Row => [given, () => outcomeOf(() => value), DONE]
const { listener, orderly, batch } = KINDS

meant('the result of a handler', [
  result('a row', { id: 7, status: 'FAILED' }),
  result('a list of rows', [{ id: 7 }, null]),
  result('0', 0),
  result('true', true),
  result('a text', 'sent'),
  result("'SUCCESS'", 'SUCCESS'),
  result('an Observable that completes', of(1, 2)),
  ['an Error', () => outcomeOf(() => new Error('declined')), DECLINED],
  [
    'an Observable from an async function, without hooks',
    () => reportOf(async () => defer(decline)),
    means('declined')
  ],
  [
    'an Observable that has already completed',
    () => {
      const sent = new Subject()
      sent.complete()
      return outcomeOf(() => sent)
    },
    DONE
  ],
  ['an Observable of an Observable', () => outcomeOf(() => of(throwError(() => new Error('declined')))), DECLINED],
  [
    'a list of promises, all of which end before the failure counts',
    async () => {
      let hasEnded = false
      const slow = async (): Promise<void> => {
        await nextTurn()
        hasEnded = true
      }
      return await reportOf(() => [Promise.reject(new Error('declined')), slow()]).then(() => hasEnded)
    },
    means(true)
  ],
  [
    'a status for each message',
    () => consume(() => ['CONSUME_SUCCESS', 'RECONSUME_LATER']),
    refused(/RECONSUME_LATER/)
  ],
  ['a function', () => consume(() => decline), refused(/returned a function.*call it/)],
  ['a list of functions', () => consume(() => [decline]), refused(/returned a function/)],
  ['a generator', () => consume(() => (async function* () {})()), refused(/returned a generator/)],
  ['a lazy iterator', () => consume(() => [1].values().map(decline)), refused(/lazy iterator/)],
  ['a generator function', () => consume(function* () {}), refused(/^InvalidArgumentError: .* is a generator/)],
  ['a callback after the context', () => consume((_job, _context, cb: Work) => cb()), refused(/takes a callback, cb/)],
  ['a context that is called next', () => outcomeOf((_job, next: { signal: object }) => next.signal), DONE],
  ["'nack'", () => consume(() => 'nack'), refused(/must be nothing, CONSUME_SUCCESS or RECONSUME_LATER/)],
  ["'SUCCESS' of Java's listener", () => consume(() => 'SUCCESS', { kind: listener }), refused(/{ orderly: true }/)],
  ["'success' of a listener", () => outcomeOf(() => 'success', { kind: listener }), DONE],
  ["'CONSUME_SUCCESS' of an orderly listener", () => outcomeOf(() => 'CONSUME_SUCCESS', { kind: orderly }), DONE],
  [
    "'ROLLBACK' with autoCommit",
    () => outcomeOf(() => 'ROLLBACK', { kind: orderly }),
    means('ROLLBACK: the listener returned ROLLBACK')
  ]
])

function setting(fields: object): Work {
  return (_messages, context: object) => void Object.assign(context, fields)
}

meant('the context of a call', [
  ['ackIndex in order', () => consume(setting({ ackIndex: -1 }), { kind: orderly }), refused(/no effect.*throw/)],
  ['ackIndex of a batch', () => consume(setting({ ackIndex: -1 }), { kind: batch }), refused(/context\.fail\(\)/)],
  ['autoCommit without order', () => consume(setting({ autoCommit: false })), refused(/{ orderly: true }/)],
  ['milliseconds as a level', () => consume(setting({ delayLevelWhenNextConsume: 5_000 })), refused(/a delay level/)]
])

const thrown = (given: string, value: unknown, reason: string): Row => [
  given,
  () => outcomeOf(throwing(value)),
  means(reason)
]
const PROBLEM = { code: 'DECLINED', message: 'no funds', config: { apiKey: 'secret' } }
const PROBLEM_TEXT = 'no funds (code DECLINED)'
const BOTH = 'declined; then the disposal failed too: no rollback'
const suppressed = (error: Error): Error => new SuppressedError(new Error('no rollback'), error, 'suppressed')
const cycle: Record<string, unknown> = { message: 'again' }
cycle['cause'] = cycle

meant('what a handler throws', [
  thrown('a text', 'no funds', 'Error: no funds'),
  thrown('nothing', undefined, 'Error: undefined was thrown'),
  thrown('an object', PROBLEM, `Error: ${PROBLEM_TEXT}`),
  thrown('a serialized error', { name: 'CardError', message: 'no funds' }, 'CardError: no funds'),
  thrown('the body of a response', { status: 402, error: PROBLEM }, `Error: status 402: ${PROBLEM_TEXT}`),
  thrown('a response', new Response('', { status: 502, statusText: 'Bad Gateway' }), 'Error: Bad Gateway (status 502)'),
  thrown('a list', [PROBLEM, 'too late'], `Error: ${PROBLEM_TEXT}; too late`),
  thrown('a row', { name: 'Ann', password: 'secret' }, 'Error: an object without a message was thrown'),
  thrown('an object with a URL', { message: 'redis://:secret@cache' }, 'Error: redis://:***@cache'),
  thrown('an object that is its own cause', cycle, 'Error: again'),
  thrown('an object as a cause', new Error('failed', { cause: PROBLEM }), `Error: failed: ${PROBLEM_TEXT}`),
  thrown('an AggregateError', new AggregateError([PROBLEM, 404]), `AggregateError: ${PROBLEM_TEXT}; 404`),
  thrown('a SuppressedError', suppressed(new TypeError('declined')), `TypeError: ${BOTH}`),
  [
    'a suppressed NonRetryableError',
    () => outcomeOf(throwing(suppressed(new NonRetryableError('declined'))), { options: { retry: { attempts: 9 } } }),
    means(`NonRetryableError: ${BOTH}`)
  ],
  ['an object, for onError', () => reportOf(throwing(PROBLEM)), means(PROBLEM_TEXT)],
  ['a SuppressedError, for onError', () => reportOf(throwing(suppressed(new Error('declined')))), means(BOTH)],
  [
    'a cause, for the log',
    () => describeFault(new Error('failed', { cause: PROBLEM }), 'the listener', undefined),
    means(`the listener: failed: ${PROBLEM_TEXT}`)
  ]
])

function inThread(source: string): Work {
  const path = join(directory, `${++serial}.mjs`)
  writeFileSync(path, `export default ${source}`)
  return threadHandler(path, { threads: 1 })
}

function valueIn(source: string, value: unknown): Promise<string> {
  return outcomeOf(inThread(source), { options: { deserializer: { deserialize: () => value } } })
}

meant('a handler in a worker thread', [
  [
    'an object that it throws',
    () => outcomeOf(inThread(`() => { throw ${JSON.stringify(PROBLEM)} }`)),
    means(`Error: ${PROBLEM_TEXT}`)
  ],
  [
    'a failed disposal',
    () =>
      outcomeOf(
        inThread(`() => { using _ = { [Symbol.dispose]() { throw 'no rollback' } }; throw TypeError('declined') }`)
      ),
    means(`TypeError: ${BOTH}`)
  ],
  ['a list of promises', () => outcomeOf(inThread(`() => [Promise.reject(Error('declined'))]`)), DECLINED],
  ['a function as its result', () => consume(inThread('() => () => {}')), refused(/returned a function/)],
  ['a done callback', () => consume(inThread('(job, done) => setImmediate(done)')), refused(/takes a callback, done/)],
  [
    'a value whose class has only fields',
    () =>
      valueIn(
        '({ value }) => value.id',
        new (class Order {
          id = 7
        })()
      ),
    DONE
  ],
  [
    'a value that would lose its methods',
    async () => Promise.reject(await valueIn('({ value }) => value.host', new URL('file:///a'))),
    refused(/instance of URL.*return plain data/)
  ]
])

/** The days until the retry. */
async function waitOf(backoff: unknown): Promise<number> {
  const retry = { attempts: 2, backoff: backoff as number } // JavaScript may pass anything.
  await using run = await start(decline, { options: { retry } })
  await until('the retry waits', async () => (await admin.groups.lag(run.group, { topic: 'Jobs' })).lag.isZero())
  await until('it has come', () => run.calls.length > 1 || void server.clock!.advance('12h'), { everyMs: 20 })
  return (run.calls[1]!.atMs - run.calls[0]!.atMs) / DAY_MS
}

/** Rejects with the report, once the message is a dead letter although it has attempts left. */
async function backOff(backoff: unknown, kind: Kind = KINDS.handler): Promise<never> {
  const retry = { attempts: 9, backoff: backoff as number } // JavaScript may pass anything.
  await using run = await start(decline, { kind, options: { retry } })
  await reasonIn(run.group)
  throw new Error(run.errors.at(-1))
}

const NO_WAIT = refused(/retry.backoff must return 0 or more milliseconds/)

meant('retry.backoff', [
  ['NaN', () => backOff(() => NaN), NO_WAIT],
  ['a negative result', () => backOff(() => -1), NO_WAIT],
  ['a text, with POP', () => backOff(() => '30d', KINDS.pop), NO_WAIT],
  ['no result', () => backOff(() => undefined), NO_WAIT],
  ['a promise', () => backOff(() => decline()), NO_WAIT],
  ['an async function', () => backOff(async () => 5), refused(/^ConfigError: option retry.backoff .* without async/)],
  ["BullMQ's form", () => backOff({ type: 'exponential', delay: 5 }), refused(/such as attempt => /)],
  ['30 days', async () => (await waitOf(() => 30 * DAY_MS)) >= 30, means(true)],
  ['a Temporal.Duration', async () => (await waitOf(Temporal.Duration.from('P1W'))) >= 7, means(true)]
])

/** Rejects with the first report, once the message has been delivered. */
async function reported(register: (consumer: PushConsumer, work: never) => void): Promise<never> {
  await using run = await start(() => undefined, { kind: push(register) })
  throw new Error(await until('there is a report', () => run.errors[0]))
}

function filtering(filterMessage: (context: { msgList: unknown[] }) => unknown): Promise<never> {
  return reported((consumer, work) => {
    consumer.subscribe('Jobs', '*', work)
    consumer.registerFilterMessageHook({ hookName: 'filter', filterMessage })
  })
}

function orderedBy(keyOf: Work): Promise<never> {
  // JavaScript may return anything.
  return reported((consumer, work) => consumer.subscribe('Jobs', '*', work, { orderly: keyOf as () => string }))
}

meant('the other callbacks', [
  ['an object as an ordering key', () => orderedBy(() => ({ id: 7 })), refused(/must return a string or a number/)],
  ['an async key function', () => orderedBy(async () => 7), refused(/^ConfigError: .*orderly.* without async/)],
  ['an async filter hook', () => filtering(async () => undefined), refused(/^ConfigError: .* without async/)],
  [
    'copies from a filter hook',
    () => filtering(context => (context.msgList = context.msgList.map(() => ({})))),
    refused(/msgList must stay an array of the fetched messages/)
  ],
  ['a hook that rejects', () => filtering(() => decline()), refused(/hook filter .*declined/)]
])
