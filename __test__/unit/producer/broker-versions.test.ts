import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MessageQueue, NotSupportedError, Producer, TimeoutError } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'

const TIMER = { topic: 'T', body: 'b', delayMs: 60_000 }
const OLD_QUEUE = new MessageQueue('T', 'old', 0)

async function started(remoting: FakeRemoting): Promise<Producer> {
  remoting.route({ T: { new: 1, old: 1 } })
  remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) => ({ version: address.startsWith('old') ? 407 : 513 }))
  remoting.onSend = send => send.pending.onSent(0, 0, 0, 0, 'ID', true, undefined)
  const producer = new Producer(
    { namesrvAddr: '127.0.0.1:1', producerGroup: 'g', topics: ['T'], onError: () => undefined },
    registryOf(remoting)
  )
  await producer.start()
  return producer
}

describe('a producer with a 4.x and a 5.x broker', () => {
  it('sends timers to the new one only, until the old one is upgraded', async () => {
    const remoting = new FakeRemoting()
    await using producer = await started(remoting)
    for (let i = 0; i < 4; i++) assert.equal((await producer.send(TIMER)).messageQueue.brokerName, 'new')
    await assert.rejects(producer.send(TIMER, OLD_QUEUE), NotSupportedError)
    remoting.answers.delete(RequestCode.HEART_BEAT)
    remoting.closeHandler('old:10911', 'it restarts')
    assert.equal((await producer.send(TIMER, OLD_QUEUE)).sendStatus, 'SEND_OK')
  })

  it('sends no timer while the version is unknown', async () => {
    const remoting = new FakeRemoting()
    await using producer = await started(remoting)
    remoting.answers.set(RequestCode.HEART_BEAT, () => new TimeoutError('no response', 1))
    for (const name of ['new', 'old']) remoting.closeHandler(`${name}:10911`, 'reset')
    await assert.rejects(producer.send(TIMER), /no response/)
    assert.equal(remoting.sends.length, 0)
  })

  it('lets no message overtake a batch that waits for the version', async () => {
    const remoting = new FakeRemoting()
    await using producer = await started(remoting)
    await settle()
    remoting.closeHandler('old:10911', 'reset')
    const message = { topic: 'T', body: 'b', orderingKey: 'k' }
    await Promise.all([producer.send([message, message], OLD_QUEUE), producer.send(message, OLD_QUEUE)])
    assert.deepEqual(
      remoting.sends.map(({ template }) => template.batch),
      [true, false]
    )
    assert.doesNotMatch(remoting.sends[0]!.fields.properties, /UNIQ_KEY|SHARDINGKEY/)
  })
})
