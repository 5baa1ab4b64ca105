/** The live tail of the console in a browser, the same on Apache's broker and on ours. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MessageQueue } from '../../../ts/index.js'
import { numbered, sendTexts, startAdmin, startProducer } from '../clients/clients.js'
import type { ConsolePage } from '../console-page.js'
import { until } from '../until.js'

/** Defines the tests. `scene` is called when each starts. */
export function describeTail(name: string, scene: () => { tab: ConsolePage; nameServerAddress: string }): void {
  describe(name, () => {
    it('shows all messages of a topic that does not exist yet', async () => {
      const { tab } = scene()
      await using producer = await startProducer(scene())
      await tab.open('tail?topic=TailUnborn')
      await tab.page.getByText('Topic TailUnborn does not exist.').waitFor()
      await sendTexts(producer, 'TailUnborn', numbered('first', 5))
      await tab.page.getByText('5 new messages', { exact: true }).waitFor()
      assert.deepEqual((await tab.page.locator('a.body').allTextContents()).toSorted(), numbered('first', 5))
    })

    it('shows the messages of queues that were added, and no older ones', async () => {
      const { tab } = scene()
      const topic = 'TailGrown'
      await using admin = await startAdmin(scene())
      await using producer = await startProducer(scene())
      await admin.topics.create(topic, { readQueueNums: 4, writeQueueNums: 4 })
      const { brokerName } = (await producer.send({ topic, body: 'old' })).messageQueue
      await until('the old message is in its queue', async () =>
        (await admin.topics.stats(topic)).queues.some(({ maxOffset }) => maxOffset.eq(1))
      )
      await tab.open(`tail?topic=${topic}`)
      // Otherwise a poll could find the new queues while they are empty.
      await tab.page.getByRole('button', { name: 'Pause' }).click()
      await admin.topics.update(topic, { readQueueNums: 8, writeQueueNums: 8 })
      for (const [at, body] of numbered('new', 16).entries())
        await producer.send({ topic, body }, new MessageQueue(topic, brokerName, at % 8))
      await tab.page.getByRole('button', { name: 'Resume' }).click()
      await tab.page.getByText('16 new messages', { exact: true }).waitFor()
      assert.deepEqual((await tab.page.locator('a.body').allTextContents()).toSorted(), numbered('new', 16))
    })
  })
}
