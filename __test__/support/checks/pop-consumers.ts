import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, it } from 'node:test'
import type { MessageExt, Producer, PushConsumerOptions, SimpleConsumerOptions } from '../../../ts/index.js'
import { Admin, NonRetryableError, PushConsumer, SimpleConsumer, jsonSerializer } from '../../../ts/index.js'
import { wrapNamespace } from '../../../ts/client/namespace.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { DELIVERY_LIMIT, LISTENER_FAILURE, UNREADABLE_BODY, allow } from '../background-errors.js'
import { until } from '../until.js'
import { gateway, numbered, repetitive, startProducer } from '../clients/clients.js'
import { LONG_MS, topicWith } from '../clients/pulling.js'

const textOf = (message: MessageExt): string => message.body.toString()

async function receive(consumer: SimpleConsumer, count: number, invisibleTimeMs?: number): Promise<MessageExt[]> {
  const messages: MessageExt[] = []
  const signal = AbortSignal.timeout(LONG_MS)
  while (messages.length < count) {
    messages.push(...(await consumer.receive({ maxMessages: count - messages.length, invisibleTimeMs, signal })))
  }
  return messages
}

/** Apache's proxy refuses a receive with less. */
const PROXY_MIN_INVISIBLE_MS = 10_000

/** How a client reaches its servers. */
export type Access = Pick<
  SimpleConsumerOptions,
  'namesrvAddr' | 'credentials' | 'tls' | 'namespace' | 'mqClientApiTimeout'
>

/** Where the checks run. */
export interface PopServer {
  readonly nameServerAddress: string
  /** For the producer and the `Admin` that prepare and inspect each check. */
  readonly setupAccess?: Access
  /** For the consumers, such as the address of a proxy. The producer uses their namespace too. */
  readonly consumerAccess?: Access
}

/** POP consumers, on our broker, on Apache's, and behind Apache's proxy. Each group has its topic's name. */
export function popConsumers(server: () => PopServer, kind: 'ours' | 'apache' | 'proxy'): void {
  const isOurs = kind === 'ours'
  const isProxy = kind === 'proxy'
  const namespace = () => server().consumerAccess?.namespace
  /** An `Admin` takes names with their namespace. */
  const fullName = (name: string) => wrapNamespace(namespace(), name)
  let producer: Producer
  let admin: Admin
  before(async () => {
    producer = await startProducer(server(), {
      ...server().setupAccess,
      namespace: namespace(),
      sendMsgTimeout: LONG_MS
    })
    admin = new Admin({ namesrvAddr: server().nameServerAddress, mqClientApiTimeout: LONG_MS, ...server().setupAccess })
    await admin.start()
  })
  after(() => Promise.all([producer.shutdown(), admin.shutdown()]))

  const onRetry = (reason: string) => (isOurs ? reason : undefined)
  const invisibleFor = (ms: number) => (isProxy ? Math.max(ms, PROXY_MIN_INVISIBLE_MS) : ms)
  const common = (consumerGroup: string) =>
    ({
      namesrvAddr: server().nameServerAddress,
      consumerGroup,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      mqClientApiTimeout: LONG_MS,
      invisibleTimeMs: 600_000,
      ...server().consumerAccess
    }) as const

  async function simple<Value>(topic: string, options: Partial<SimpleConsumerOptions<Value>> = {}, expression = '*') {
    const consumer = new SimpleConsumer<Value>({ ...common(topic), ...options })
    consumer.subscribe(topic, expression)
    await consumer.start()
    return consumer
  }

  async function worker(
    topic: string,
    handler: (message: MessageExt, signal: AbortSignal) => unknown,
    options: Partial<PushConsumerOptions> = {}
  ) {
    const consumer = new PushConsumer({
      ...common(topic),
      consumeMode: 'POP',
      onError: allow(LISTENER_FAILURE),
      ...options
    })
    consumer.subscribe(topic, '*', async (message, { signal }) => void (await handler(message, signal)))
    await consumer.start()
    return consumer
  }

  async function deadLetters(group: string, count: number): Promise<MessageExt[]> {
    await until(
      'the dead letters are stored',
      async () => (await admin.messages.countDeadLetters(fullName(group))) >= count
    )
    const letters: MessageExt[] = []
    for await (const letter of admin.messages.deadLetters(fullName(group))) letters.push(letter)
    return letters
  }

  it('redelivers only the unacknowledged messages, and batches the acks of one tick', async () => {
    await topicWith(producer, 'PopAck', 2, numbered('m', 12))
    const codes: number[] = []
    const rpcHook = {
      doBeforeRequest: (_address: string, { code }: { code: number }) => void codes.push(code),
      doAfterResponse: () => undefined
    }
    // A hook is refused behind the proxy, where it would see no POP requests.
    await using consumer = await simple('PopAck', isProxy ? {} : { rpcHook })
    const [kept, ...others] = await receive(consumer, 12, invisibleFor(8_000))
    assert.ok((await Promise.all(others.map(message => consumer.ack(message)))).every(Boolean))
    if (!isProxy) assert.equal(codes.filter(code => code === RequestCode.BATCH_ACK_MESSAGE).length, 1)

    const [again] = await receive(consumer, 1, invisibleFor(5_000))
    assert.deepEqual([again!.msgId, again!.topic, again!.reconsumeTimes], [kept!.msgId, 'PopAck', 1])
    assert.equal(await consumer.ack(again!), true)
    assert.equal(await consumer.ack(kept!), false)
    await assert.rejects(consumer.changeInvisibleTime(kept!, 5_000), /invisible time .* has expired/)
    await assert.rejects(consumer.ack(again!.clone()), { code: 'RMQ_ARGUMENT' })

    // A marker that expires later shows that the acknowledged messages had their chance to return.
    await producer.send({ topic: 'PopAck', body: 'marker' })
    assert.deepEqual((await receive(consumer, 1, invisibleFor(8_000))).map(textOf), ['marker'])
    assert.deepEqual((await receive(consumer, 1)).map(textOf), ['marker'])
  })

  it('changes the invisible time in both directions, and dead-letters a message that is never acknowledged', async () => {
    await topicWith(producer, 'PopChange', 1, ['longer', 'shorter'])
    await admin.groups.create(fullName('PopChange'), { retryMaxTimes: 1 })
    await using consumer = await simple('PopChange', { onError: allow(DELIVERY_LIMIT) })
    const [longer, shorter] = await receive(consumer, 2, invisibleFor(6_000))
    await Promise.all([consumer.changeInvisibleTime(longer!, 600_000), consumer.changeInvisibleTime(shorter!, 0)])
    const [again] = await receive(consumer, 1, invisibleFor(7_000))
    assert.deepEqual([textOf(again!), again!.reconsumeTimes], ['shorter', 1])
    const pending = consumer.receive({ waitMs: LONG_MS })
    const [letter] = await deadLetters('PopChange', 1)
    assert.equal(textOf(letter!), 'shorter')
    // The proxy makes this dead letter itself, before a client sees the message.
    if (!isProxy) {
      assert.deepEqual([letter!.failure?.name, letter!.getProperty('RETRY_TOPIC')], ['DeliveryLimitError', 'PopChange'])
    }
    assert.equal(await consumer.ack(longer!), true)
    await consumer.shutdown()
    assert.deepEqual(await pending, [])
  })

  it('filters, decompresses and deserializes in a namespace, and a loop may shut down', async () => {
    await topicWith(producer, 'ns%PopTyped', 1, [])
    const large = repetitive(20_000).toString()
    // 'Aa' and 'BB' have the same hash.
    for (const [tags, body] of [
      ['BB', '"other"'],
      ['Aa', 'not JSON'],
      ['Aa', JSON.stringify(large)]
    ] as const) {
      await producer.send({ topic: 'ns%PopTyped', tags, body })
    }
    await using consumer = await simple(
      'PopTyped',
      { namespace: 'ns', deserializer: jsonSerializer<string>(), onError: allow(UNREADABLE_BODY) },
      'Aa'
    )
    for await (const message of consumer.messages()) {
      assert.deepEqual([message.topic, message.value], ['PopTyped', large])
      assert.equal((await consumer.health()).healthy, true)
      await consumer.shutdown()
      assert.equal(await consumer.ack(message), true)
    }
    const [letter] = await deadLetters('ns%PopTyped', 1)
    assert.match(letter!.failure!.message, /it is not JSON/)
  })

  it('waits for a topic, returns nothing when it is empty, and stops at a signal', async () => {
    await using consumer = await simple('PopLate', { consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' })
    assert.deepEqual(await consumer.receive({ waitMs: 0 }), [])
    await topicWith(producer, 'PopLate', 1, ['a', 'b'])
    assert.deepEqual((await receive(consumer, 2)).map(textOf), ['a', 'b'])
    await assert.rejects(consumer.receive({ signal: AbortSignal.timeout(50) }), { code: 'RMQ_ABORTED' })
    for await (const message of consumer.messages({ signal: AbortSignal.timeout(50) })) assert.fail(textOf(message))
    // On our broker the long poll has ended. On Apache's it takes this one, and must hand it back without using up an attempt.
    await producer.send({ topic: 'PopLate', body: 'c' })
    const held = async () => (await consumer.health()).queues.reduce((sum, queue) => sum + queue.heldMessages, 0)
    if (kind === 'apache') await until('the long poll has returned', async () => (await consumer.health()).lag === 0)
    await until('it is handed back', async () => (await held()) === 0)
    const [last] = await receive(consumer, 1)
    assert.deepEqual([textOf(last!), last!.reconsumeTimes], ['c', 0])
  })

  it('nack() retries with the reason, until the attempts are used up', async () => {
    await topicWith(producer, 'PopNack', 1, ['a'])
    await using consumer = await simple('PopNack', { retry: { attempts: 2 } })
    const [first] = await receive(consumer, 1)
    await consumer.nack(first!, { error: new TypeError('first'), delayMs: 0 })
    await assert.rejects(consumer.ack(first!), /already passed to/)
    const [retry] = await receive(consumer, 1)
    assert.deepEqual([retry!.topic, retry!.reconsumeTimes, retry!.failure?.message], ['PopNack', 1, onRetry('first')])
    await consumer.nack(retry!, { error: new RangeError('second') })
    const [letter] = await deadLetters('PopNack', 1)
    assert.deepEqual([letter!.failure?.name, letter!.failure?.clientId], ['RangeError', consumer.clientId])
  })

  it("an unacknowledged message of the group's retry topic is redelivered, and then becomes a dead letter", async t => {
    if (isProxy) return t.skip('the proxy cannot pop a retry topic')
    await topicWith(producer, 'PopReplay', 1, ['a'])
    await using consumer = await simple('PopReplay', { retry: { attempts: 2 }, onError: allow(DELIVERY_LIMIT) })
    await consumer.nack((await receive(consumer, 1))[0]!, { error: new NonRetryableError() })
    await deadLetters('PopReplay', 1)
    await admin.messages.replay(fullName('PopReplay'), { onlyGroup: true })
    const deliveries = [
      ...(await receive(consumer, 1, invisibleFor(1_000))),
      ...(await receive(consumer, 1, invisibleFor(1_000)))
    ]
    assert.deepEqual(
      deliveries.map(({ topic, reconsumeTimes }) => topic + reconsumeTimes),
      ['PopReplay0', 'PopReplay1']
    )
    void consumer.receive({ waitMs: LONG_MS })
    assert.equal((await deadLetters('PopReplay', 1)).at(-1)!.failure?.name, 'DeliveryLimitError')
  })

  it('a replay keeps the dead letters of a deleted topic, and does not create that again', async t => {
    if (isProxy) return t.skip('the proxy cannot pop a retry topic')
    const [group, deleted] = [fullName('PopKept'), fullName('PopDeleted')]
    for (const topic of ['PopDeleted', 'PopKept']) {
      await topicWith(producer, topic, 1, [topic])
      await using failing = await simple(topic, { consumerGroup: 'PopKept' })
      await failing.nack((await receive(failing, 1))[0]!, { error: new NonRetryableError() })
    }
    const [letter] = await deadLetters('PopKept', 2)
    await admin.topics.delete(deleted)
    const refusal = /topic \S*PopDeleted, which was deleted.*create the topic again/
    for (const onlyGroup of [false, true]) {
      await assert.rejects(admin.messages.replayOne(letter!, group, { onlyGroup }), refusal)
      const sent: string[] = []
      const onSent = (each: MessageExt) => void sent.push(textOf(each))
      await assert.rejects(admin.messages.replay(group, { onlyGroup, all: true, onSent }), refusal)
      assert.deepEqual(sent, ['PopKept'])
    }
    assert.ok(!(await admin.topics.list()).includes(deleted))
    await topicWith(producer, 'PopDeleted', 1, [])
    assert.equal(await admin.messages.replay(group), 1)
  })

  it('three workers share one queue, and a slow job delays no other', async t => {
    await topicWith(producer, 'PopWorkers', 1, [])
    const slow = gateway()
    const started: string[] = []
    const start = () =>
      worker(
        'PopWorkers',
        async message => {
          started.push(textOf(message))
          if (textOf(message).startsWith('slow')) await slow.passed
        },
        { consumeThreadMax: 1 }
      )
    const workers = await Promise.all([start(), start(), start()])
    t.after(() => Promise.all(workers.map(each => each.shutdown())))
    const bodies = [...numbered('slow', 2), ...numbered('quick', 20)]
    for (const body of bodies) await producer.send({ topic: 'PopWorkers', body })
    await until('the quick jobs are done', () => started.length >= bodies.length).finally(slow.open)
    assert.deepEqual(started.toSorted(), bodies.toSorted())
  })

  it('renews the invisible time at least three times while the listener runs', async () => {
    await topicWith(producer, 'PopRenew', 1, ['a'])
    const invisibleTimeMs = invisibleFor(6_000)
    let calls = 0
    const done = gateway()
    const handler = () => (calls++, done.passed)
    await using _ = await worker('PopRenew', handler, { invisibleTimeMs })
    try {
      await until('the listener runs', () => calls > 0)
      // Another group lets the same invisible time expire twice. The worker renews after each half of it.
      await using witness = await simple('PopRenew', { consumerGroup: 'PopRenewWitness' })
      for (let delivery = 0; delivery < 3; delivery++) await receive(witness, 1, invisibleTimeMs)
    } finally {
      done.open()
    }
    assert.equal(calls, 1)
  })

  it('a listener is retried after its back-off, and a replayed dead letter returns to it', async () => {
    await topicWith(producer, 'PopRetry', 1, ['again', 'hopeless'])
    const seen: [string, number, string | undefined, number][] = []
    let isFixed = false
    await using _ = await worker(
      'PopRetry',
      message => {
        seen.push([textOf(message), message.reconsumeTimes, message.failure?.message, performance.now()])
        if (isFixed && (textOf(message) === 'hopeless' || message.reconsumeTimes > 0)) return
        throw textOf(message) === 'hopeless' ? new NonRetryableError('no') : new Error(`try ${message.reconsumeTimes}`)
      },
      { retry: { attempts: 3, backoff: 2_000 } }
    )
    const letters = await deadLetters('PopRetry', 2)
    assert.deepEqual(
      letters.map(letter => [textOf(letter), letter.failure?.name, letter.failure?.message]),
      [
        ['hopeless', 'NonRetryableError', 'no'],
        ['again', 'Error', 'try 2']
      ]
    )
    const tries = seen.filter(([text]) => text === 'again')
    assert.deepEqual(
      tries.map(each => each.slice(1, 3)),
      [
        [0, undefined],
        [1, onRetry('try 0')],
        [2, onRetry('try 1')]
      ]
    )
    assert.ok(tries[2]![3] - tries[0]![3] >= 2_000, 'timers are precise to a second')
    // The proxy cannot pop the group's retry topic.
    if (isProxy) return
    // A replay arrives through the group's retry topic, from which the message is retried as well.
    isFixed = true
    await admin.messages.replay(fullName('PopRetry'), { onlyGroup: true })
    await until('both are replayed', () => seen.length === 7)
    assert.deepEqual(seen.at(-1)!.slice(0, 3), ['again', 1, 'try 0'])
  })

  it('a shutdown hands back interrupted and unstarted messages without using up an attempt', async () => {
    await topicWith(producer, 'PopStop', 2, ['a', 'b'])
    let calls = 0
    const interrupted = async (_message: MessageExt, signal: AbortSignal) => {
      calls++
      await once(signal, 'abort')
      throw new Error('interrupted')
    }
    // One call takes the messages of one queue, so those of the other queue wait.
    const first = new PushConsumer({
      ...common('PopStop'),
      consumeMode: 'POP',
      consumeThreadMax: 1,
      consumeMessageBatchMaxSize: 2,
      onError: allow(LISTENER_FAILURE)
    })
    first.subscribe('PopStop')
    first.registerMessageListener(([message], { signal }) => interrupted(message!, signal))
    await first.start()
    await until('the listener runs', () => calls === 1).finally(() => first.shutdown())
    await using second = await simple('PopStop')
    const messages = await receive(second, 2)
    assert.deepEqual(messages.map(message => `${textOf(message)}${message.reconsumeTimes}`).toSorted(), ['a0', 'b0'])
  })

  it('a rate limit holds in POP mode, with hooks', async () => {
    await topicWith(producer, 'PopRate', 2, numbered('m', 9))
    const times: number[] = []
    let successes = 0
    const consumer = new PushConsumer({
      ...common('PopRate'),
      consumeMode: 'POP',
      rateLimit: { max: 3, intervalMs: 300 }
    })
    consumer.subscribe('PopRate', '*', () => void times.push(performance.now()))
    consumer.registerConsumeMessageHook({
      hookName: 'count',
      consumeMessageBefore: () => undefined,
      consumeMessageAfter: ({ success }) => void (successes += Number(success))
    })
    const begin = performance.now()
    await consumer.start()
    await until('all are consumed', () => successes === 9).finally(() => consumer.shutdown())
    assert.ok(times[3]! - begin >= 300 && times[6]! - begin >= 600)
  })
}
