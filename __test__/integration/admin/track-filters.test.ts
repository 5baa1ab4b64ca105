import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Admin, MessageSelector, startServer } from '../../../ts/index.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

for (const consumeMode of ['PULL', 'POP'] as const) {
  for (const expression of [MessageSelector.bySql('amount > 5'), MessageSelector.byTag('large')]) {
    it(`track() reports the messages that a ${expression.expressionType} filter left out (${consumeMode})`, async () => {
      await using server = await startServer({ config: { enablePropertyFilter: true } })
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
      await admin.start()
      await admin.topics.create('T', { readQueueNums: 1, writeQueueNums: 1 })
      await using producer = await startProducer(server)
      const ids: string[] = []
      for (const amount of [1, 9, 2]) {
        const tags = amount > 5 ? 'large' : 'small'
        ids.push(
          (await producer.send({ topic: 'T', body: 'x', tags, properties: { amount: String(amount) } })).offsetMsgId
        )
      }
      await using consumer = await TestConsumer.start(server, {
        topic: 'T',
        expression,
        consumeMode,
        persistConsumerOffsetInterval: 100
      })
      await consumer.untilReceived(1)
      const stateOf = async (id: string) =>
        (await admin.messages.track((await admin.messages.find('T', id))!))[0]?.trackType
      await until('the group has passed all', async () => (await stateOf(ids[2]!)) === 'CONSUMED_BUT_FILTERED')
      await until('the wanted one is consumed', async () => (await stateOf(ids[1]!)) === 'CONSUMED')
      assert.equal(await stateOf(ids[0]!), 'CONSUMED_BUT_FILTERED')
    })
  }
}
