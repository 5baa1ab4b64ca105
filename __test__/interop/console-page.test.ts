/** The page of the console in a browser, on Apache's name server and broker. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { LISTENER_FAILURE, allow } from '../support/background-errors.js'
import { describeTail } from '../support/checks/console-tail.js'
import { TestConsumer, startAdmin, startProducer } from '../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../support/console-page.js'
import { until } from '../support/until.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'

describe("the page of the console on Apache's broker", NEEDS_BROWSER, () => {
  let nameServer: ApacheNameServer
  let broker: ApacheBroker
  let tab: ConsolePage

  before(async () => {
    nameServer = await ApacheNameServer.start()
    broker = await ApacheBroker.start({ nameServerPort: nameServer.port })
    tab = await ConsolePage.start(nameServer.address)
  })

  after(async () => {
    for (const each of [tab, broker, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  const scene = () => ({ tab, nameServerAddress: nameServer.address })

  it('shows every view without a complaint', async () => {
    const { page } = tab
    await using admin = await startAdmin(scene())
    await using producer = await startProducer(scene())
    await admin.topics.create('Orders')
    await using consumer = await TestConsumer.start(scene(), {
      topic: 'Orders',
      consumerGroup: 'billing',
      maxReconsumeTimes: 0,
      listener: () => Promise.reject(new Error('no price')),
      onError: allow(LISTENER_FAILURE)
    })
    await producer.send({ topic: 'Orders', keys: 'order-7', body: '{"id":7}' })
    await producer.send({ topic: 'Orders', body: 'later', delayTimeLevel: 18 })
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('billing')) === 1)
    await until('its key is indexed', async () => (await admin.messages.findByKey('Orders', 'order-7')).length === 1)
    const views = {
      overview: 'Total lag',
      brokers: 'Stored since start',
      topics: 'Orders',
      'topic?topic=Orders': 'Next offset',
      groups: 'billing',
      'group?group=billing': consumer.consumer.clientId!,
      'reset?group=billing': 'Preview',
      'dead-letters': 'billing',
      'dead-letters?group=billing': '{"id":7}',
      delayed: 'later',
      'messages?topic=Orders&key=order-7': '{"id":7}',
      'messages?topic=Orders&text="id": 7': '{"id":7}'
    }
    for (const [view, text] of Object.entries(views)) {
      await tab.open(view)
      await page.getByText(text, { exact: true }).first().waitFor()
      assert.deepEqual(await page.getByRole('alert').allTextContents(), [], view)
    }
    await page.locator('a.body').click()
    await page.getByRole('link', { name: 'billing' }).waitFor()
    assert.deepEqual(tab.complaints, [])
  })

  it('says what that broker lacks, instead of showing an empty list', async () => {
    for (const view of ['schedules', 'quotas']) {
      await tab.open(view)
      await tab.page
        .getByRole('alert')
        .getByText(/Apache/)
        .waitFor()
      assert.doesNotMatch(await tab.page.locator('main').innerText(), /^(No |Loading)/m, view)
    }
  })

  describeTail('its live tail', scene)

  it('marks the old figures when the broker stops', async () => {
    await tab.open('topic?topic=Orders')
    await tab.page.getByText('Next offset').waitFor()
    await broker[Symbol.asyncDispose]()
    await tab.page.getByText('Out of date').waitFor()
    await tab.page.getByText('A server of the cluster cannot be reached').waitFor()
  })
})
