/** An SDK that speaks gRPC to Apache's proxy, which pops from our broker. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin } from '../../ts/index.js'
import { NativeServer } from '../support/servers/native-server.js'
import { until } from '../support/until.js'
import { ApacheProxy } from './helpers/apache-proxy.js'
import { Sdk } from './helpers/sdks.js'

describe("Apache's proxy in front of our broker", { concurrency: true }, () => {
  let server: NativeServer
  let admin: Admin
  let proxy: ApacheProxy
  let sdk: Sdk
  const on = (topic: string) => ({ endpoints: proxy.address, topic, group: `of${topic}` })

  before(async () => {
    server = await NativeServer.start()
    admin = new Admin({ namesrvAddr: server.nameServer })
    await admin.start()
    await admin.topics.create('Normal')
    await admin.groups.create('ofNormal', { retryMaxTimes: 1 })
    await admin.topics.create('Fifo', { attributes: { 'message.type': 'FIFO' } })
    await admin.groups.create('ofFifo', { consumeMessageOrderly: true, retryMaxTimes: 0 })
    proxy = await ApacheProxy.start({ nameServerAddress: server.nameServer })
    sdk = await Sdk.start('Node.js')
    // The proxy's first request is slow.
    await until('the SDK connects', () => sdk.producer(on('Normal')))
  })

  after(async () => {
    await admin?.shutdown()
    for (const owned of [sdk, proxy, server]) await owned?.[Symbol.asyncDispose]()
  })

  it('filters, redelivers and acknowledges for a push consumer', async () => {
    const producer = await sdk.producer(on('Normal'))
    await producer.send({ body: 'other', tag: 'open' })
    for (const body of ['tea', 'fail']) await producer.send({ body, tag: 'paid' })
    const pushed = await sdk.pushConsumer({ ...on('Normal'), filter: 'paid' })
    await until('there is a dead letter', async () => (await admin.messages.countDeadLetters('ofNormal')) === 1)
    await until('all are acknowledged', async () => (await admin.groups.lag('ofNormal')).lag.isZero())
    assert.deepEqual(pushed.map(({ body, attempt }) => `${body} ${attempt}`).toSorted(), ['fail 1', 'fail 2', 'tea 1'])
  })

  it('keeps the order of a message group for a push consumer, past a dead letter', async () => {
    const producer = await sdk.producer(on('Fifo'))
    const sent = ['1', '2', 'fail', '3', '4']
    for (const body of sent) await producer.send({ body, messageGroup: 'order-7' })
    const pushed = await sdk.pushConsumer(on('Fifo'))
    await until('all are consumed', () => pushed.length >= sent.length)
    assert.deepEqual(
      pushed.map(({ body }) => body),
      sent
    )
    assert.equal(await until('there is a dead letter', () => admin.messages.countDeadLetters('ofFifo')), 1)
  })
})
