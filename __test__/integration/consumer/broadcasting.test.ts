/** A broadcasting member misses nothing: no message that fails, and none that is sent while it changes its address. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { type MessageExt, NonRetryableError, PushConsumer, type PushConsumerInit } from '../../../ts/index.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

async function setUpBroadcast() {
  const setup = await setUp(['Prices'])
  const directory = new TemporaryDirectory()
  const reports: string[] = []

  async function member(handler: (message: MessageExt) => unknown, options: Partial<PushConsumerInit> = {}) {
    const consumer = new PushConsumer({
      namesrvAddr: setup.server.nameServerAddress,
      consumerGroup: 'caches',
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: directory.path,
      suspendCurrentQueueTimeMillis: 10,
      onError: ({ message }) => void reports.push(message),
      ...options
    })
    consumer.subscribe('Prices', '*', handler)
    await consumer.start()
    return consumer
  }

  return {
    member,
    reports,
    send: (body: string) => setup.producer.send({ topic: 'Prices', body }),
    /** Runs a member until it has got a message, and returns all that it has got. */
    async readUpTo(last: string, options: Partial<PushConsumerInit>): Promise<string[]> {
      const bodies: string[] = []
      await using consumer = await member(({ body }) => void bodies.push(`${body}`), options)
      await until(`${last} arrives`, () => bodies.includes(last))
      await consumer.shutdown()
      return bodies
    },
    async [Symbol.asyncDispose]() {
      await setup[Symbol.asyncDispose]()
      directory[Symbol.dispose]()
    }
  }
}

it('retries a message that fails, and goes on with the others meanwhile', async () => {
  await using t = await setUpBroadcast()
  const handled: string[] = []
  await using consumer = await t.member(({ body, reconsumeTimes }) => {
    if (`${body}` === 'a' && (reconsumeTimes < 3 || !handled.includes('b'))) throw new Error('not yet')
    handled.push(`${body}`)
  })
  await t.send('a')
  await t.send('b')
  await until('both are handled', () => handled.length === 2)
  await consumer.shutdown()
  assert.deepEqual(handled, ['b', 'a'])
})

it('gets a message again after a restart if that was waiting for its retry', async () => {
  await using t = await setUpBroadcast()
  const failing = await t.member(() => Promise.reject(new Error('down')), { retry: { backoff: 3_600_000 } })
  await t.send('a')
  await until('it has failed', () => t.reports.length > 0)
  await failing.shutdown()
  assert.deepEqual(await t.readUpTo('a', {}), ['a'])
})

it('drops and reports a message only at the limit that is set, or if the handler asks for that', async () => {
  await using t = await setUpBroadcast()
  const calls: string[] = []
  const fail = ({ body }: MessageExt): never => {
    calls.push(`${body}`)
    throw `${body}` === 'invalid' ? new NonRetryableError('never') : new Error('again')
  }
  await using consumer = await t.member(fail, { retry: { attempts: 2 } })
  await t.send('invalid')
  await t.send('failing')
  await until('both are dropped', () => t.reports.filter(text => text.endsWith('is dropped')).length === 2)
  await consumer.shutdown()
  assert.deepEqual(calls, ['invalid', 'failing', 'failing'])
})

it('continues at its offsets under a new address, and also when it gets a former one back', async () => {
  await using t = await setUpBroadcast()
  for (const [clientIP, body] of [
    ['10.0.0.1', 'a'],
    ['10.0.0.2', 'b'],
    ['10.0.0.3', 'c'],
    ['10.0.0.1', 'd']
  ] as const) {
    await t.send(body)
    assert.deepEqual(await t.readUpTo(body, { clientIP, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }), [body])
  }
})

it('does not take the offsets of a member with another instanceName', async () => {
  await using t = await setUpBroadcast()
  await t.send('a')
  for (const instanceName of ['one', 'other'])
    await t.readUpTo('a', { instanceName, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
})
