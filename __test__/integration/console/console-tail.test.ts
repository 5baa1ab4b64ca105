/** The live tail of the console. */
import '../../support/background-errors.js'
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { describeTail } from '../../support/checks/console-tail.js'
import { numbered, sendTexts, startAdmin, startProducer } from '../../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'
import { until } from '../../support/until.js'

describe('the live tail of the console', NEEDS_BROWSER, () => {
  let server: Server
  let tab: ConsolePage

  before(async () => {
    server = await startServer()
    tab = await ConsolePage.start(server.nameServerAddress)
  })

  after(async () => {
    await tab?.[Symbol.asyncDispose]()
    await server?.shutdown()
  })

  describeTail('on our broker', () => ({ tab, nameServerAddress: server.nameServerAddress }))

  /** Opens a tail, and pauses it once it has found the end of its topic. */
  async function openPaused(topic: string): Promise<void> {
    await tab.open(`tail?topic=${topic}`)
    await tab.page.getByRole('button', { name: 'Pause' }).click()
  }

  it('counts the messages that were deleted before it could read them', async () => {
    await using admin = await startAdmin(server)
    await using producer = await startProducer(server)
    await admin.topics.create('Purged')
    await openPaused('Purged')
    await sendTexts(producer, 'Purged', numbered('gone', 6))
    const sentAt = Date.now()
    await until('the clock has moved', () => Date.now() > sentAt)
    await admin.topics.purge('Purged', { before: Date.now() })
    await producer.send({ topic: 'Purged', body: 'kept' })
    await tab.page.getByRole('button', { name: 'Resume' }).click()
    await tab.page.getByText('7 new messages, 6 skipped').waitFor()
    assert.deepEqual(await tab.page.locator('a.body').allTextContents(), ['kept'])
  })

  it('follows a topic that was deleted and created again', async () => {
    await using admin = await startAdmin(server)
    await using producer = await startProducer(server)
    const create = () => admin.topics.create('Again', { readQueueNums: 1, writeQueueNums: 1 })
    await create()
    await sendTexts(producer, 'Again', numbered('old', 3))
    await openPaused('Again')
    await admin.topics.delete('Again')
    await create()
    await sendTexts(producer, 'Again', numbered('new', 2))
    await tab.page.getByRole('button', { name: 'Resume' }).click()
    await tab.page.getByText('2 new messages', { exact: true }).waitFor()
  })

  it('is still paused, with the same list, after a look at a message', async () => {
    const { page } = tab
    await using producer = await startProducer(server)
    await tab.open('tail?topic=Paused')
    await page.getByText('0 new messages').waitFor()
    await producer.send({ topic: 'Paused', body: 'first' })
    await page.getByRole('link', { name: 'first' }).waitFor()
    await page.getByRole('button', { name: 'Pause' }).click()
    await page.getByRole('link', { name: 'first' }).click()
    await page.getByRole('heading', { name: 'Properties' }).waitFor()
    await producer.send({ topic: 'Paused', body: 'second' })
    await page.goBack()
    await page.getByRole('button', { name: 'Resume' }).waitFor()
    assert.deepEqual(await page.locator('a.body').allTextContents(), ['first'])
    await page.getByRole('button', { name: 'Resume' }).click()
    await page.getByText('2 new messages').waitFor()

    await page.getByRole('link', { name: 'Paused' }).click()
    await page.getByRole('link', { name: 'Live tail' }).click()
    await page.getByText('0 new messages').waitFor()
  })
})
