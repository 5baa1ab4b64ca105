/** A lite consumer on a broker that does not replace a `bornTime` of 0, as Apache's 5.5.1 with authorization. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { startConsumer } from '../../support/checks/lite-consumers.js'
import { FakeCluster, reply } from '../../support/fakes/fake-server.js'
import { until } from '../../support/until.js'

const EXPIRED = { code: ResponseCode.POLLING_TIMEOUT, remark: 'the broker[127.0.0.1] pop message is timeout too much' }

/** A consumer, and its broker whose clock is ahead by so much. */
async function consume(aheadMs: number) {
  const cluster = await FakeCluster.start('a')
  const errors: string[] = []
  const polls: number[] = []
  cluster.scripts.set(RequestCode.POP_LITE_MESSAGE, (request, socket) => {
    const pollMs = Number(request.extFields['pollTime'])
    const lateMs = Date.now() + aheadMs - Number(request.extFields['bornTime']) - pollMs
    if (lateMs > 500) socket.write(reply(request, EXPIRED))
    else if (pollMs === 0) socket.write(reply(request, { code: ResponseCode.POLLING_TIMEOUT }))
    else polls.push(pollMs)
  })
  const onError = ({ message }: Error): void => void errors.push(message)
  const options = { namesrvAddr: cluster.nameServerAddress, consumerGroup: 'agents', topic: 'T', onError }
  const consumer = await startConsumer(options, () => undefined)
  await consumer.subscribe('task-1')
  return {
    polls,
    expiries: () => errors.filter(message => message.includes('timeout too much')),
    async [Symbol.asyncDispose]() {
      await cluster[Symbol.asyncDispose]()
      await consumer.shutdown()
    }
  }
}

describe('a broker that takes a pop without a time for expired', () => {
  it('gets pops with a time, and a small difference of the clocks is no error', async () => {
    await using consumer = await consume(2_000)
    await until('the broker holds a long poll', () => consumer.polls.length > 0)
    assert.deepEqual(consumer.expiries(), [])
  })

  it('is reported if its clock is far ahead', async () => {
    await using consumer = await consume(60_000)
    assert.match(await until('it is reported', () => consumer.expiries()[0]), /clock is ahead of this machine's/)
  })
})
