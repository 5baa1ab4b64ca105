/** The console makes a change once, and only the one that its user means. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Locator } from 'playwright-core'
import { type Admin, type Server, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { TestConsumer, startAdmin } from '../../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'
import { until } from '../../support/until.js'

const YEARLY = { cron: '0 3 1 1 *', message: { topic: 'Jobs', body: 'x' } }

describe('a change in the console', NEEDS_BROWSER, () => {
  let server: Server
  let admin: Admin
  let tab: ConsolePage

  before(async () => {
    server = await startServer()
    admin = await startAdmin(server)
    await admin.topics.create('Jobs')
    tab = await ConsolePage.start(server.nameServerAddress)
  })

  after(async () => {
    await tab?.[Symbol.asyncDispose]()
    await admin?.shutdown()
    await server?.shutdown()
  })

  /** A double click whose first request has ended before the second click. */
  async function slowDoubleClick(button: Locator, outcome: Locator): Promise<void> {
    await button.click()
    await outcome.waitFor()
    await tab.page.mouse.down({ clickCount: 2 })
    await tab.page.mouse.up({ clickCount: 2 })
  }

  /** Clicks a button that asks a question, and returns that. */
  async function clickAnd(reply: 'accept' | 'dismiss', name: string): Promise<string> {
    const question = tab.answer(reply)
    await tab.page.getByRole('button', { name, exact: true }).click()
    return question
  }

  it('publishes once for a double click, and asks before it repeats a message', async () => {
    const { page } = tab
    await admin.topics.create('Once')
    await tab.open('publish?topic=Once')
    await page.getByLabel('Body').fill('once')
    await slowDoubleClick(page.getByRole('button', { name: 'Publish' }), page.getByText('Published as'))
    assert.match(await clickAnd('dismiss', 'Publish'), /just published this message/)
    const firstId = await page.locator('output a').innerText()
    await clickAnd('accept', 'Publish')
    await page.locator('output a').filter({ hasNotText: firstId }).waitFor()
    assert.equal((await Array.fromAsync(admin.messages.read('Once'))).length, 2)
  })

  it('leaves a schedule paused after a double click', async () => {
    const { page } = tab
    await admin.schedules.set('clicked', YEARLY)
    await tab.open('schedules?search=clicked')
    const resume = page.getByRole('button', { name: 'Resume', disabled: false })
    await slowDoubleClick(page.getByRole('button', { name: 'Pause' }), resume)
    // The buttons are disabled during a change, so this waits for one that the second click has begun.
    await clickAnd('dismiss', 'Delete')
    assert.equal((await admin.schedules.get('clicked'))!.paused, true)
  })

  it('asks before it brings back a schedule that was deleted while its form was open', async () => {
    const { page } = tab
    await admin.schedules.set('edited', YEARLY)
    await tab.open('schedule?name=edited')
    await page.getByLabel('Body').fill('changed')
    await admin.schedules.delete('edited')
    assert.match(await clickAnd('dismiss', 'Save'), /^Schedule edited was deleted/)
    await page.getByText('Nothing was saved.').waitFor()
    assert.equal(await admin.schedules.get('edited'), undefined)
    await clickAnd('accept', 'Save')
    await page.getByRole('link', { name: 'edited' }).waitFor()
    assert.equal(String((await admin.schedules.get('edited'))!.message.body), 'changed')
  })

  it('asks before it replays a dead letter again', async () => {
    const { page } = tab
    let isRefused = true
    await admin.topics.create('Refused')
    await using consumer = await TestConsumer.start(server, {
      topic: 'Refused',
      consumerGroup: 'picky',
      maxReconsumeTimes: 0,
      listener: () => {
        if (isRefused) throw new Error('refused')
      },
      onError: allow(LISTENER_FAILURE)
    })
    await admin.messages.publish({ topic: 'Refused', body: 'letter' })
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('picky')) === 1)
    isRefused = false
    await tab.open('dead-letters?group=picky')
    await page.getByRole('link', { name: 'letter', exact: true }).click()
    await page.getByRole('button', { name: 'Replay', exact: true }).click()
    await page.getByText('Replayed 1 of 1').waitFor()
    await page.reload()
    assert.match(await clickAnd('dismiss', 'Replay'), /replayed before/)
    await page.getByText('It was replayed before.').waitFor()
    await clickAnd('accept', 'Replay')
    await page.getByText('Replayed 1 of 1').waitFor()
    await consumer.untilReceived(2)
    assert.equal((await Array.fromAsync(admin.messages.read('%RETRY%picky'))).length, 2)
  })
})
