/** A job that adds a successor with its own deduplication id. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PushConsumer, type SendResult } from '../../../ts/index.js'
import { setUp } from '../../support/servers/group-setup.js'

const JOB = { topic: 'Jobs', body: 'poll', deduplicationId: 'poll-7' }
const OWN_ID = { code: 'RMQ_ARGUMENT', reason: 'exists', message: /deduplicationId .poll-7. belongs to the message/ }

for (const consumeMode of ['PULL', 'POP'] as const) {
  it(`fails to send it in any way, while the same send from elsewhere is a duplicate: ${consumeMode}`, async () => {
    await using t = await setUp(['Jobs', 'Next'])
    const { producer } = t
    const running = Promise.withResolvers<void>()
    const elsewhere = running.promise.then(() => producer.send(JOB))
    const checked = Promise.withResolvers<void>()
    const handle = async (): Promise<void> => {
      running.resolve()
      assert.equal((await elsewhere).duplicate, true)
      await assert.rejects(producer.send({ ...JOB, delayMs: 500 }), OWN_ID)
      await assert.rejects(producer.sendBatch([JOB]), OWN_ID)
      const withCallback = new Promise<SendResult | undefined>((resolve, reject) =>
        producer.send(JOB, (error: unknown, result?: SendResult) => (error ? reject(error) : resolve(result)))
      )
      await assert.rejects(withCallback, OWN_ID)
      const toNext = [await producer.send({ ...JOB, topic: 'Next' }), await producer.send({ ...JOB, topic: 'Next' })]
      assert.deepEqual(
        toNext.map(({ duplicate }) => duplicate),
        [false, true]
      )
    }
    await using worker = new PushConsumer({ namesrvAddr: t.server.nameServerAddress, consumerGroup: 'g', consumeMode })
    worker.subscribe('Jobs', '*', () => handle().then(checked.resolve, checked.reject))
    await worker.start()
    await producer.send(JOB)
    await checked.promise
  })
}

it('fails to send the id of any message of its batch', async () => {
  await using t = await setUp(['Jobs'])
  await t.producer.sendBatch([{ topic: 'Jobs', body: 'without an id' }, JOB])
  const checked = Promise.withResolvers<void>()
  await using worker = new PushConsumer({
    namesrvAddr: t.server.nameServerAddress,
    consumerGroup: 'g',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
  })
  const handle = () => assert.rejects(t.producer.send(JOB), OWN_ID).then(checked.resolve, checked.reject)
  worker.subscribeBatches('Jobs', '*', handle, { maxMessages: 2, maxWaitMs: 60_000 })
  await worker.start()
  await checked.promise
})
