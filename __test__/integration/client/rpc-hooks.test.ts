/** Hooks that see what a client asks and what it is answered. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type HookedRequest, Message, Producer, type RPCHook, type Server, startServer } from '../../../ts/index.js'
import { withProperties } from '../../../ts/message/message.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { allow } from '../../support/background-errors.js'
import { TestConsumer, sendTexts } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

class Recorder implements RPCHook {
  readonly requests: [address: string, request: HookedRequest][] = []
  readonly answers: [code: number, answer: number][] = []

  doBeforeRequest(address: string, request: HookedRequest): void {
    this.requests.push([address, { ...request, extFields: { ...request.extFields } }])
  }

  doAfterResponse(_address: string, request: HookedRequest, response: { code: number }): void {
    this.answers.push([request.code, response.code])
  }

  asked(code: number): HookedRequest[] {
    return this.requests.filter(([, request]) => request.code === code).map(([, request]) => request)
  }
}

describe('hooks of a client', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  it('may send the messages of several queues to one', async t => {
    const rpcHook: RPCHook = {
      doBeforeRequest: (_address, { code, extFields }) =>
        void (code === RequestCode.SEND_MESSAGE_V2 && (extFields['e'] = 3)),
      doAfterResponse: () => undefined
    }
    await using producer = new Producer({
      namesrvAddr: server.nameServerAddress,
      rpcHook,
      producerGroup: 'moving',
      sendMsgTimeout: 20_000
    })
    await producer.start()
    const send = (orderingKey: string) => producer.send({ topic: 'Moved', body: 'b', orderingKey })
    for (let count = 0; count < 5; count++) await send('a')
    const recorded = t.mock.method(rpcHook, 'doBeforeRequest')
    assert.equal((await send('b')).queueOffset.toNumber(), 5)
    assert.equal(recorded.mock.calls.filter(call => call.arguments[1].code === RequestCode.SEND_MESSAGE_V2).length, 1)
  })

  it('see the sends with a key that autoBatch cannot put into a list', async () => {
    const recorder = new Recorder()
    const options = {
      namesrvAddr: server.nameServerAddress,
      rpcHook: recorder,
      autoBatch: true,
      sendMsgTimeout: 20_000
    }
    await using producer = new Producer({ ...options, producerGroup: 'unlisted' })
    await producer.start()
    const message = { topic: 'Unlisted', orderingKey: 'k', body: 'b' }
    await producer.send({ ...message, body: 'b'.repeat(8_000) })
    await producer.send({ ...message, properties: { long: 'p'.repeat(31_000) } })
    await producer.sendOneway(message)
    const seen = recorder.asked(RequestCode.SEND_MESSAGE_V2)
    assert.deepEqual(
      seen.map(({ body }) => body!.length < 100),
      [true, true, true]
    )
  })

  it('see routes, heartbeats, sends and pulls with their answers, and messages arrive all the same', async () => {
    const recorder = new Recorder()
    const options = { namesrvAddr: server.nameServerAddress, rpcHook: recorder }
    await using producer = new Producer({ ...options, producerGroup: 'hooked' })
    await producer.start()
    await sendTexts(producer, 'Hooked', ['one'])
    await producer.send([
      { topic: 'Hooked', body: 'two' },
      { topic: 'Hooked', body: 'three' }
    ])
    await producer.sendOneway({ topic: 'Hooked', body: 'four' })
    const [send] = recorder.asked(310)
    assert.deepEqual(
      [send!.extFields['a'], send!.extFields['b'], Buffer.from(send!.body!).toString()],
      ['hooked', 'Hooked', 'one']
    )
    assert.equal(recorder.asked(310).length, 2)
    assert.equal(recorder.asked(320).length, 1)
    assert.deepEqual(
      recorder.answers.filter(
        ([code]) => code === RequestCode.SEND_MESSAGE_V2 || code === RequestCode.SEND_BATCH_MESSAGE
      ),
      [
        [310, 0],
        [320, 0]
      ]
    )
    await until('the heartbeat is answered', () => recorder.answers.some(([code]) => code === RequestCode.HEART_BEAT))
    assert.ok(
      recorder.requests.some(
        ([address, { code }]) => code === RequestCode.GET_ROUTEINFO_BY_TOPIC && address === server.nameServerAddress
      )
    )

    await using consumer = await TestConsumer.start(server, { topic: 'Hooked', rpcHook: recorder })
    await consumer.untilReceived(4)
    assert.deepEqual(consumer.bodies, ['four', 'one', 'three', 'two'])
    assert.ok(recorder.answers.some(([code, answer]) => code === RequestCode.PULL_MESSAGE && answer === 0))
  })

  it('see replies under their own code', async () => {
    const recorder = new Recorder()
    const options = { namesrvAddr: server.nameServerAddress, rpcHook: recorder }
    await using producer = new Producer({ ...options, producerGroup: 'hooked' })
    await producer.start()
    const reply = withProperties(new Message({ topic: 'Hooked', body: 'pong' }), { MSG_TYPE: 'reply' })
    await assert.rejects(producer.send(reply), /REPLY_TO_CLIENT/, 'it answers nobody')
    assert.ok(recorder.asked(325).length > 0)
    assert.equal(recorder.asked(310).length, 0)
  })

  it('may add to a request, and fail it', async () => {
    let refuse = false
    const rpcHook: RPCHook = {
      doBeforeRequest(_address, request) {
        request.extFields['AccessKey'] = 'me'
        if (refuse) throw new Error('not this one')
      },
      doAfterResponse(_address, request) {
        assert.equal(request.extFields['AccessKey'], 'me')
      }
    }
    const options = { namesrvAddr: server.nameServerAddress, rpcHook, onError: allow(/not this one/) }
    await using producer = new Producer({ ...options, producerGroup: 'hooked' })
    await producer.start()
    await sendTexts(producer, 'Hooked', ['five'])
    refuse = true
    await assert.rejects(producer.send({ topic: 'Hooked', body: 'six' }), /not this one/)
    refuse = false
  })
})
