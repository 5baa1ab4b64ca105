/** The page of a group and its reset, in a browser. */
import '../../support/background-errors.js'
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import { PickyConsumer, REASON, blockedAt, fillQueue } from '../../support/checks/stuck-groups.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'
import { until } from '../../support/until.js'

const BACKS_OFF = { retry: { attempts: 5, backoff: 3_600_000 } }

describe('a group in the console', NEEDS_BROWSER, () => {
  let server: Server
  let admin: Admin
  let tab: ConsolePage

  before(async () => {
    server = await startServer()
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    tab = await ConsolePage.start(server.nameServerAddress)
  })

  after(async () => {
    await tab?.[Symbol.asyncDispose]()
    await admin?.shutdown()
    await server?.shutdown()
  })

  it('shows the message that blocks it, and makes that a dead letter after a question', async () => {
    const { page } = tab
    await fillQueue(admin, 'Blocked', ['bad:a', 'after:a'])
    await using picky = await PickyConsumer.start(server.nameServerAddress, 'Blocked', { orderly: 'orderingKey' })
    await blockedAt(admin, 'Blocked')
    await tab.open('group?group=Blocked')
    await page
      .getByRole('row', { name: new RegExp(`^bad:a .* offset 0 ordering key a \\d+ Error: ${REASON}`) })
      .waitFor()
    const button = page.getByRole('button', { name: 'Make it a dead letter' })
    const [question] = await Promise.all([tab.answer('dismiss'), button.click()])
    assert.match(question, /^Make message bad:a a dead letter\?/)
    assert.equal(await admin.messages.countDeadLetters('Blocked'), 0)
    await Promise.all([tab.answer('accept'), button.click()])
    await page.getByText('The message is a dead letter').waitFor()
    await until('its key goes on', () => picky.done.includes('after:a'))
    await page.getByText('No message blocks this group.').waitFor()
    assert.equal(await admin.messages.countDeadLetters('Blocked'), 1)
  })

  it('counts the failed jobs that a reset drops', async () => {
    const { page } = tab
    await fillQueue(admin, 'Jobs', ['good', 'bad 1', 'bad 2'])
    {
      await using picky = await PickyConsumer.start(server.nameServerAddress, 'Jobs', {
        consumeMode: 'POP',
        ...BACKS_OFF
      })
      await until('all have run', () => picky.done.length + picky.failed.length === 3)
    }
    await tab.open('reset?group=Jobs')
    await page.getByLabel('Reset to').selectOption('end')
    await page.getByRole('button', { name: 'Preview' }).click()
    await page.getByText('Preview: this reset skips 2 messages and redelivers 0.').waitFor()
    await page.getByText('Retries and jobs in flight that the reset drops: 2.').waitFor()
    await page.getByRole('button', { name: 'Reset offsets' }).click()
    await page.getByText('Done: the reset skips 2 messages').waitFor()
    assert.equal((await admin.groups.lag('Jobs')).lag.toNumber(), 0)
  })

  it('shows the retries in their back-off, which the lag leaves out', async () => {
    await fillQueue(admin, 'Pulled', ['bad 1', 'bad 2'])
    await using _ = await PickyConsumer.start(server.nameServerAddress, 'Pulled', BACKS_OFF)
    await tab.open('group?group=Pulled')
    await tab.page.locator('dt:text("Retries in back-off") + dd:text-is("2")').waitFor()
  })

  it('offers no change when it is read-only, and shows 0 for nothing skipped', async () => {
    await fillQueue(admin, 'Watched', ['bad'])
    await using _ = await PickyConsumer.start(server.nameServerAddress, 'Watched', { orderly: true })
    await blockedAt(admin, 'Watched')
    await using readOnly = await ConsolePage.start(server.nameServerAddress, { write: false })
    const { page } = readOnly
    await readOnly.open('group?group=Watched')
    await page.getByRole('heading', { name: 'Blocking messages' }).waitFor()
    assert.equal(await page.getByText('Reset offsets').count(), 0)
    assert.equal(await page.getByRole('button', { name: 'dead letter' }).count(), 0)
    await readOnly.open('reset?group=Watched')
    await page.getByText('to reset offsets').waitFor()
    await page.waitForLoadState('networkidle')
    assert.equal(await page.getByRole('button', { name: 'Preview' }).count(), 0)

    await readOnly.open('groups?search=Watched')
    await page.getByRole('link', { name: 'Watched', exact: true }).waitFor()
    const column = (await page.getByRole('columnheader').allTextContents()).indexOf('Skipped')
    await page.locator(`tbody td:nth-child(${column + 1}):text-is("0")`).waitFor()
  })
})
