/** Sends to lite topics on Apache's broker, whose settings decide whether any reader gets them. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'

const MESSAGE = { topic: 'T', liteTopic: 'session', body: 'x' }
const OFFSET_ID = '0A00000100002A9F0000000000001234'

async function setUp(settings: { code: number } | { body: Buffer }) {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 1 } })
  remoting.answers.set(RequestCode.GET_BROKER_CONFIG, () => settings)
  remoting.onSend = ({ pending }) => pending.onSent(0, 0, 7, 0, OFFSET_ID, true, undefined)
  const producer = new Producer({ namesrvAddr: '127.0.0.1:9876', producerGroup: 'p' }, registryOf(remoting))
  await producer.start()
  return { remoting, producer, [Symbol.asyncDispose]: () => producer.shutdown() }
}

it('a send to a lite topic fails if the broker would never deliver it, and other sends go on', async () => {
  await using scene = await setUp({ body: Buffer.from('enableLmq=true\nenableMultiDispatch=false\n') })
  await assert.rejects(scene.producer.send(MESSAGE), { name: 'NotSupportedError', message: /enableMultiDispatch=true/ })
  await scene.producer.send({ topic: 'T', body: 'plain' })
  assert.equal(scene.remoting.sends.length, 1)
})

for (const [when, settings] of [
  ['are on', { body: Buffer.from('enableLmq=true\nenableMultiDispatch=true\n') }],
  ['may not be read', { code: ResponseCode.NO_PERMISSION }]
] as const) {
  it(`sends to a lite topic succeed after one lookup if the settings ${when}`, async () => {
    await using scene = await setUp(settings)
    for (let n = 0; n < 2; n++) await scene.producer.send(MESSAGE)
    assert.equal(scene.remoting.requestsOf(RequestCode.GET_BROKER_CONFIG).length, 1)
  })
}
