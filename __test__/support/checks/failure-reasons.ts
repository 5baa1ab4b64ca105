import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import type { MessageExt, Producer, PushConsumerOptions, Server } from '../../../ts/index.js'
import { Admin, NonRetryableError, PushConsumer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../background-errors.js'
import { until } from '../until.js'
import { startProducer } from '../clients/clients.js'
import { LONG_MS, topicWith } from '../clients/pulling.js'

const throwing = (message: MessageExt): never => {
  throw new TypeError(`try ${message.reconsumeTimes}\u0001\u0002 ✓`)
}

/** `message.failure` in pull mode, on our broker and on Apache's. Each group has its topic's name. */
export function failureReasons(server: () => Pick<Server, 'nameServerAddress'>, storesRetryReasons: boolean): void {
  let producer: Producer
  let admin: Admin
  before(async () => {
    producer = await startProducer(server(), { sendMsgTimeout: LONG_MS })
    admin = new Admin({ namesrvAddr: server().nameServerAddress, mqClientApiTimeout: LONG_MS })
    await admin.start()
  })
  after(() => Promise.all([producer.shutdown(), admin.shutdown()]))

  /** Consumes one message until it is a dead letter. Returns that, and the failure that each delivery carried. */
  async function fail(
    topic: string,
    handler: (message: MessageExt) => unknown,
    {
      orderly = false,
      properties = {},
      ...options
    }: Partial<PushConsumerOptions> & { orderly?: boolean; properties?: {} } = {}
  ) {
    await topicWith(producer, topic, 1, [])
    await producer.send({ topic, body: 'a', keys: 'k', properties })
    const carried: (string | undefined)[] = []
    await using consumer = new PushConsumer({
      namesrvAddr: server().nameServerAddress,
      consumerGroup: topic,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      mqClientApiTimeout: LONG_MS,
      retry: { backoff: 1 },
      onError: allow(LISTENER_FAILURE, /recording the reason for a failure/),
      ...options
    })
    const listener = (message: MessageExt) => (carried.push(message.failure?.message), handler(message))
    if (orderly) consumer.subscribe(topic, '*', listener, { orderly })
    else consumer.subscribe(topic, '*', listener)
    await consumer.start()
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters(topic)) > 0)
    for await (const letter of admin.messages.deadLetters(topic))
      return { letter, carried, clientId: consumer.clientId }
    return assert.fail('no dead letter')
  }

  it("a dead letter has the last error when the group's retryMaxTimes ends the retries", async () => {
    await admin.groups.create('WhyGroup', { retryMaxTimes: 1 })
    const begin = Date.now()
    const { letter, carried, clientId } = await fail('WhyGroup', throwing)
    const { timestamp, stack, ...failure } = letter.failure!
    assert.match(stack!, /^at .*failure-reasons\.[jt]s/)
    assert.deepEqual(failure, { name: 'TypeError', message: 'try 1\u0001\u0002 ✓', clientId })
    assert.ok(timestamp >= begin && timestamp <= Date.now())
    assert.deepEqual(carried, [undefined, storesRetryReasons ? 'try 0\u0001\u0002 ✓' : undefined])
    assert.deepEqual([letter.getProperty('RETRY_TOPIC'), letter.keys, letter.reconsumeTimes], ['WhyGroup', 'k', 2])
  })

  it('an orderly listener sees the previous error, and its dead letter has the last', async () => {
    const { letter, carried } = await fail('WhyOrderly', throwing, { orderly: true, maxReconsumeTimes: 1 })
    assert.deepEqual(
      [...carried, letter.failure?.message].map(text => text?.slice(0, 5)),
      [undefined, 'try 0', 'try 1']
    )
  })

  for (const orderly of [false, true]) {
    it(`a NonRetryableError skips the retries, and its text is bounded (orderly: ${orderly})`, async () => {
      class BadOrder extends NonRetryableError {}
      const handler = () => Promise.reject(new BadOrder('x'.repeat(100_000)))
      const { letter, carried } = await fail(`WhyFinal${orderly}`, handler, { orderly })
      assert.deepEqual([carried.length, letter.failure?.name, letter.failure?.message.length], [1, 'BadOrder', 1_024])
    })
  }

  it('a returned status is a reason too', async () => {
    const { letter } = await fail('WhyStatus', () => 'RECONSUME_LATER', { maxReconsumeTimes: 0 })
    assert.equal(letter.failure?.name, 'RECONSUME_LATER')
  })

  for (const [topic, recordFailure, expected] of [
    ['WhyOff', false, undefined],
    ['WhyRedacted', ({ name }: Error) => ({ name, message: 'hidden' }), 'hidden'],
    ['WhyBrokenRedactor', () => assert.fail(), undefined]
  ] as const) {
    it(`recordFailure decides what is stored (${topic})`, async () => {
      const { letter } = await fail(topic, throwing, { maxReconsumeTimes: 0, recordFailure })
      assert.equal(letter.failure?.message, expected)
    })
  }

  it('a message without room for the reason keeps its retries', async () => {
    const properties = { large: 'x'.repeat(31_800) }
    const error = new Error('y'.repeat(1_000))
    const { letter, carried } = await fail('WhyFull', () => Promise.reject(error), { maxReconsumeTimes: 1, properties })
    assert.deepEqual([carried, letter.failure], [[undefined, undefined], undefined])
  })
}
