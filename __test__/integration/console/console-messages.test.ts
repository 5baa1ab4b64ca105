/** Reading and finding messages on the page of the console. */
import '../../support/background-errors.js'
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type Producer, type Server, startServer } from '../../../ts/index.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'

describe('a message in the console', NEEDS_BROWSER, () => {
  let server: Server
  let producer: Producer
  let tab: ConsolePage

  before(async () => {
    server = await startServer()
    producer = await startProducer(server)
    tab = await ConsolePage.start(server.nameServerAddress, { timezoneId: 'Asia/Kolkata' })
  })

  after(async () => {
    await tab?.[Symbol.asyncDispose]()
    await producer?.shutdown()
    await server?.shutdown()
  })

  async function openOnlyMessageOf(topic: string): Promise<void> {
    await tab.open(`messages?topic=${topic}`)
    await tab.page.locator('a.body').click()
    await tab.page.getByRole('heading', { name: 'Properties' }).waitFor()
  }

  it('has the spaces and line breaks of its properties', async () => {
    const note = '  two  spaces\n\tand a line '
    await producer.send({ topic: 'Spaced', body: 'x', properties: { note } })
    await openOnlyMessageOf('Spaced')
    assert.equal(await tab.page.getByRole('row', { name: /^note/ }).getByRole('cell').last().innerText(), note)
  })

  it('has its times in the zone of the browser, and names that zone', async () => {
    await producer.send({ topic: 'Timed', body: 'x' })
    await tab.open('messages?topic=Timed')
    await tab.page.getByLabel(/^Before \(Asia\/(Kolkata|Calcutta)\)/).waitFor()
    const [, local] = /^(.{19}) UTC\+5:30$/.exec(await tab.page.locator('td time').innerText())!
    assert.ok(Math.abs(Date.parse(`${local}+05:30`) - Date.now()) < 600_000, local)
  })

  it('is found by text that was copied from its page', async () => {
    const { page } = tab
    const order = { padding: 'a b '.repeat(30), order: { id: 7, items: ['red hat'] } }
    await producer.send({ topic: 'Copied', body: JSON.stringify(order) })
    await openOnlyMessageOf('Copied')
    const shown = await page.locator('pre').innerText()
    await page.goBack()
    await page.getByLabel('Body contains').fill(shown.slice(shown.indexOf('"order"')))
    await page.getByRole('button', { name: 'Search', exact: true }).click()
    await page.getByText('Searched 1 of 1 message, found 1').waitFor()
    assert.match(await page.locator('a.body').innerText(), /^….{40}"order":\{"id":7,"items":\["red hat"\]\}\}$/)
  })

  it('leads back to the search that has found it, until that is submitted again', async () => {
    const { page } = tab
    await producer.sendBatch(numbered('needle', 120).map(body => ({ topic: 'Haystack', body })))
    await tab.open('messages?topic=Haystack&text=needle')
    await page.getByRole('button', { name: 'Search older messages' }).click()
    await page.getByText('Searched 120 of 120 messages, found 120').waitFor()
    const found = await page.locator('a.body').allTextContents()
    await page.locator('a.body').last().click()
    await page.getByRole('heading', { name: 'Properties' }).waitFor()
    await producer.send({ topic: 'Haystack', body: 'a later needle' })
    await page.goBack()
    await page.getByText('Searched 120 of 120 messages, found 120').waitFor()
    assert.deepEqual(await page.locator('a.body').allTextContents(), found)
    await page.getByRole('button', { name: 'Search', exact: true }).click()
    await page.getByRole('link', { name: 'a later needle' }).waitFor()
  })
})
