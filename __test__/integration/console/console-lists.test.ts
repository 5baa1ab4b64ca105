/** Paging through the lists of the console in a browser. */
import '../../support/background-errors.js'
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type Producer, type Server, startServer } from '../../../ts/index.js'
import { numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'

describe('a list of the console', NEEDS_BROWSER, () => {
  let server: Server
  let producer: Producer
  let tab: ConsolePage

  before(async () => {
    server = await startServer()
    producer = await startProducer(server)
    tab = await ConsolePage.start(server.nameServerAddress)
  })

  after(async () => {
    await tab?.[Symbol.asyncDispose]()
    await producer?.shutdown()
    await server?.shutdown()
  })

  it('pages by number, keeps its page over a reload, and begins anew for a search', async () => {
    const { page } = tab
    await Promise.all(numbered('Listed', 52).map(topic => producer.send({ topic, body: 'x' })))
    await tab.open('topics?search=listed')
    await page.getByText('1–50 of 52 topics').waitFor()
    await page.getByRole('link', { name: 'Next' }).click()
    await page.reload()
    await page.getByText('51–52 of 52 topics').waitFor()
    assert.equal(await page.getByRole('link', { name: 'Next' }).count(), 0)
    await page.getByLabel('Search topics').fill('liste')
    await page.getByText('1–50 of 52 topics').waitFor()
  })

  it('pages by cursor to its end, and back to its start', async () => {
    const { page } = tab
    await sendTexts(producer, 'Paged', numbered('row', 60))
    await tab.open('messages?topic=Paged')
    await page.getByRole('link', { name: 'Next' }).waitFor()
    const first = await page.locator('a.body').allTextContents()
    await page.getByRole('link', { name: 'Next' }).click()
    await page.getByRole('link', { name: 'First' }).waitFor()
    const second = await page.locator('a.body').allTextContents()
    assert.deepEqual([...first, ...second].toSorted(), numbered('row', 60))
    await page.getByRole('link', { name: 'First' }).click()
    await page.getByRole('link', { name: first[0]!, exact: true }).waitFor()
  })
})
