/** What the page of the console shows while a server is away. */
import '../../support/background-errors.js'
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { startServer } from '../../../ts/index.js'
import { startProducer } from '../../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'

const STALE = /Out of date: this page shows the state of \d{4}-\d\d-\d\d \d\d:\d\d:\d\d/

describe('the console during an outage', NEEDS_BROWSER, () => {
  it('keeps and marks the old figures when the broker stops, and claims nothing about the present', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    await producer.send({ topic: 'Orders', body: 'x' })
    await using tab = await ConsolePage.start(server.nameServerAddress)
    const { page } = tab
    const quotas = await page.context().browser()!.newPage()
    await quotas.goto(`${tab.served.url}/#/quotas`)
    await quotas.getByText('No quota is in use.').waitFor()
    await tab.open('topic?topic=Orders')
    await page.getByRole('heading', { name: 'Queues' }).waitFor()
    await producer.shutdown()
    await server.shutdown()

    for (const each of [page, quotas]) {
      await each.getByRole('alert').getByText(STALE).waitFor()
      assert.match(await each.getByRole('alert').innerText(), /^The cluster cannot be reached: /)
    }
    assert.equal(await page.locator('.stale tbody tr').count(), 4)
    assert.doesNotMatch(await quotas.locator('main').innerText(), /No quota is in use/)

    for (const view of ['quotas', 'schedules', 'topics', 'brokers']) {
      await tab.open(view)
      await page.getByText('The cluster cannot be reached').waitFor()
      assert.doesNotMatch(await page.locator('main').innerText(), /^(No |Loading|Out of date)/m, view)
    }
  })

  it('says that its own server is away, and drops the mark when that is back', async () => {
    await using server = await startServer()
    await using tab = await ConsolePage.start(server.nameServerAddress)
    const { page } = tab
    await tab.open('overview')
    await page.locator('.summary').waitFor()
    await page.context().setOffline(true)
    await page.getByText(STALE).waitFor()
    const text = await page.locator('main').innerText()
    assert.match(text, /^The console's server cannot be reached\.[^]*The current state is unknown/)
    assert.doesNotMatch(text, /Failed to fetch|0 faults|No problems/)
    await page.context().setOffline(false)
    await page.getByRole('alert').waitFor({ state: 'detached' })
  })

  it('marks the figures when its server hangs', async () => {
    await using server = await startServer()
    await using tab = await ConsolePage.start(server.nameServerAddress)
    const { page } = tab
    await page.clock.install()
    await tab.open('quotas')
    await page.getByText('No quota is in use.').waitFor()
    await new Promise(resolve => void page.route('**/api/quotas*', resolve))
    await page.clock.fastForward(10_000)
    await page.getByText("The console's server has not responded for 10 seconds.").waitFor()
    await page.getByText(STALE).waitFor()
  })
})
