/** What the page of the console shows while a server is away. */
import '../../support/background-errors.js'
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MessageQueue, NameServer, startServer } from '../../../ts/index.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

const STALE = /Out of date: this page shows the state of \d{4}-\d\d-\d\d \d\d:\d\d:\d\d/

describe('the console during an outage', NEEDS_BROWSER, () => {
  it('keeps and marks the old figures when the broker stops, and claims nothing about the present', async () => {
    await using nameServer = await NameServer.start({ port: 0 })
    await using server = await startServer({ nameServers: [nameServer.address] })
    await using producer = await startProducer({ nameServerAddress: nameServer.address })
    await producer.send({ topic: 'Orders', body: 'x' })
    await using tab = await ConsolePage.start(nameServer.address)
    const { page } = tab
    const quotas = await tab.openBeside('quotas')
    await quotas.getByText('No quota is in use.').waitFor()
    await tab.open('topic?topic=Orders')
    await page.getByRole('heading', { name: 'Queues' }).waitFor()
    await producer.shutdown()
    await server.shutdown()

    for (const each of [page, quotas]) {
      await each.getByRole('alert').getByText(STALE).waitFor()
      assert.match(await each.getByRole('alert').innerText(), /^A server of the cluster cannot be reached: /)
    }
    assert.equal(await page.locator('.stale tbody tr').count(), 4)
    assert.doesNotMatch(await quotas.locator('main').innerText(), /No quota is in use/)

    for (const view of ['quotas', 'schedules', 'topics', 'dead-letters']) {
      await tab.open(view)
      await page.getByText('A server of the cluster cannot be reached').waitFor()
      assert.doesNotMatch(await page.locator('main').innerText(), /^(No |Loading|Out of date)/m, view)
    }
    await tab.open('groups')
    await page.getByText('Unknown at the moment.').waitFor()
    await nameServer.shutdown()
    await tab.open('brokers')
    await page.getByText('A server of the cluster cannot be reached: no name server responds').waitFor()
  })

  it('lists a stopped broker among two, marks the totals without it, and tails it again on its return', async () => {
    using directory = new TemporaryDirectory()
    await using nameServer = await NameServer.start({ port: 0 })
    const cluster = { nameServerAddress: nameServer.address }
    const nameServers = [nameServer.address]
    const startWest = () => startServer({ nameServers, dataDir: directory.path, config: { brokerName: 'west' } })
    await using brokers = new AsyncDisposableStack()
    brokers.use(await startServer({ nameServers, config: { brokerName: 'east' } }))
    const west = brokers.use(await startWest())
    await using admin = await startAdmin(cluster)
    await until('both are registered', async () => (await admin.brokers.list()).length === 2)
    await admin.topics.create('Orders', { readQueueNums: 1, writeQueueNums: 1 })
    await admin.groups.create('billing', { topics: ['Orders'] })
    const sendTo = async (...brokerNames: string[]): Promise<void> => {
      await using producer = await startProducer(cluster)
      for (const body of brokerNames)
        await producer.send({ topic: 'Orders', body }, new MessageQueue('Orders', body, 0))
    }
    await sendTo('east', 'east', 'west')
    await using tab = await ConsolePage.start(nameServer.address)
    const { page } = tab
    const tail = await tab.openBeside('tail?topic=Orders')
    await tail.getByText('0 new messages').waitFor()
    await west.shutdown()

    const totals = {
      'topic?topic=Orders': /^Messagesat least 2$/,
      topics: /^at least 2$/,
      'group?group=billing': /^Lagat least 2$/,
      groups: /^at least 2$/,
      overview: /^Total lagat least 2$/
    }
    for (const [view, total] of Object.entries(totals)) {
      await tab.open(view)
      await page.getByText(total).waitFor()
      assert.match(await page.getByRole('alert').innerText(), /^Incomplete: west cannot be reached/, view)
    }
    await tab.open('quotas')
    await page.getByText('Nothing on the brokers that can be reached.').waitFor()
    await tab.open('brokers')
    await page.getByRole('row', { name: /^west/ }).locator('.failure').waitFor()

    await tail.getByText('Incomplete').waitFor()
    await tail.getByRole('button', { name: 'Pause' }).click()
    brokers.use(await startWest())
    await until('it is back', async () => (await admin.brokers.absent()).length === 0)
    await sendTo('west')
    await tail.getByRole('button', { name: 'Resume' }).click()
    await tail.getByText('1 new message', { exact: true }).waitFor()
    assert.equal(await tail.getByRole('alert').count(), 0)
    await tab.open('brokers')
    await page.getByRole('columnheader', { name: 'Stored since start' }).waitFor()
    assert.equal(await page.getByRole('row', { name: /^west/ }).getByRole('cell').nth(4).innerText(), '1')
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
