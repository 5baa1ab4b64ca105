/** Delayed messages, the messages with a key and the messages of a lite topic, beyond their first page in a browser. */
import '../../support/background-errors.js'
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type Producer, type Server, VirtualClock, startServer } from '../../../ts/index.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'
import { until } from '../../support/until.js'

const HOUR = 3_600_000

describe('a long list of the console', NEEDS_BROWSER, () => {
  const clock = new VirtualClock()
  let server: Server
  let admin: Admin
  let producer: Producer
  let tab: ConsolePage

  before(async () => {
    server = await startServer({ clock, config: { recallMessageEnable: true } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
    tab = await ConsolePage.start(server.nameServerAddress)
  })

  after(async () => {
    await tab?.[Symbol.asyncDispose]()
    for (const each of [producer, admin, server]) await each?.shutdown()
  })

  /** Opens a view, and follows "Next" to its end. Returns the bodies of each page. */
  async function pagesOf(view: string): Promise<string[][]> {
    const { page } = tab
    const next = page.getByRole('link', { name: 'Next' })
    const pages: string[][] = []
    await tab.open(view)
    for (;;) {
      const bodies = await until('the page is shown', async () => {
        const shown = await page.locator('a.body').allTextContents()
        return shown.length > 0 && shown[0] !== pages.at(-1)?.[0] && shown
      })
      pages.push(bodies)
      if ((await next.count()) === 0) return pages
      await next.click()
    }
  }

  it('pages through delayed messages, and finds the 100th by its key to cancel it', async () => {
    const { page } = tab
    const [timers, levels] = [numbered('timer', 120), numbered('level', 60)]
    for (const body of timers) await producer.send({ topic: 'Reminders', keys: body, body, delayMs: HOUR })
    for (const body of levels) await producer.send({ topic: 'Reminders', keys: body, body, delayTimeLevel: 18 })
    const pages = await pagesOf('delayed?search=reminders')
    assert.deepEqual(
      [pages.map(({ length }) => length), pages.flat()],
      [
        [50, 50, 50, 30],
        [...timers, ...levels]
      ]
    )

    await page.getByLabel('Key').fill(timers[99]!)
    await page.getByRole('link', { name: timers[99]! }).waitFor()
    assert.equal(await page.locator('a.body').count(), 1)
    await Promise.all([tab.answer('accept'), page.getByRole('button', { name: 'Cancel' }).click()])
    await page.getByText('No delayed messages.').waitFor()
    await page.getByLabel('Key').fill(levels[59]!)
    await page.getByRole('link', { name: levels[59]! }).waitFor()
  })

  it('says why a cancel comes too late', async () => {
    const { page } = tab
    await producer.send({ topic: 'Soon', body: 'soon', delayMs: 5_000 })
    await tab.open('delayed?search=soon')
    const question = page.waitForEvent('dialog')
    const clicked = page.getByRole('button', { name: 'Cancel' }).click()
    const dialog = await question
    clock.advance(6_000)
    await Promise.all([dialog.accept(), clicked])
    await page.getByText(/it is too late to cancel message \w+: .* has delivered it to topic Soon/).waitFor()
  })

  it('pages through the messages with a key, although one millisecond has all of them', async () => {
    const bodies = numbered('order', 130)
    await producer.sendBatch(bodies.map(body => ({ topic: 'Orders', keys: 'customer-7', orderingKey: 'k', body })))
    const pages = await pagesOf('messages?topic=Orders&key=customer-7')
    assert.deepEqual([pages.map(({ length }) => length), pages.flat()], [[50, 50, 30], bodies.toReversed()])
  })

  it('reaches all messages of a lite topic', async () => {
    const bodies = numbered('token', 130)
    await admin.topics.create('Chats', { attributes: { 'message.type': 'LITE' } })
    for (const body of bodies) await producer.send({ topic: 'Chats', liteTopic: 'session', body })
    await tab.open('topic?topic=Chats')
    await tab.page.getByRole('link', { name: 'session' }).click()
    await tab.page.getByText('130 messages', { exact: true }).waitFor()
    const pages = await pagesOf('lite-topic?topic=Chats&liteTopic=session')
    assert.deepEqual([pages.map(({ length }) => length), pages.flat()], [[50, 50, 30], bodies.toReversed()])
  })
})
