/** The page of the console in a browser. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Page } from 'playwright-core'
import type { Console } from '../../../ts/console/console.js'
import type { Overview } from '../../../ts/console/types.js'
import { Admin, type Producer, type Server, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { ask } from '../../support/checks/console.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { ConsolePage, NEEDS_BROWSER } from '../../support/console-page.js'
import { until } from '../../support/until.js'

const TOPIC = `PageOrders-${'long'.repeat(25)}`
const GROUP = `PageGroup-${'long'.repeat(25)}`
/** What would show itself if it became HTML. */
const TRAP = '<img src="/trap" onerror="document.title=1"><script>document.title=1</script>'

describe('the page of the console', NEEDS_BROWSER, () => {
  let server: Server
  let producer: Producer
  let consumer: TestConsumer
  let served: Console
  let tab: ConsolePage
  let page: Page
  let admin: Admin
  let trapId: string
  let isRefused = true
  const asked = new Set<string>()

  before(async () => {
    server = await startServer({ config: { recallMessageEnable: true } })
    producer = await startProducer(server)
    consumer = await TestConsumer.start(server, {
      topic: TOPIC,
      consumerGroup: GROUP,
      maxReconsumeTimes: 0,
      listener: ([message]) => {
        if (isRefused) throw String(message!.body) === TRAP ? new TypeError(TRAP) : new Error('the database is down')
      },
      onError: allow(LISTENER_FAILURE)
    })
    trapId = (
      await producer.send({
        topic: TOPIC,
        body: TRAP,
        keys: TRAP.replaceAll(' ', '_'),
        tags: TRAP,
        properties: { TRAP }
      })
    ).msgId
    await sendTexts(producer, TOPIC, ['one', 'two'])
    await producer.send({ topic: 'PageLater', body: TRAP, delayTimeLevel: 18 })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await until('all have failed', async () => (await admin.messages.countDeadLetters(GROUP)) === 3)
    tab = await ConsolePage.start(server.nameServerAddress)
    served = tab.served
    page = tab.page
    page.on('request', request => asked.add(new URL(request.url()).origin))
  })

  after(async () => {
    await tab?.[Symbol.asyncDispose]()
    await consumer?.[Symbol.asyncDispose]()
    await admin?.shutdown()
    await producer?.shutdown()
    await server?.shutdown()
  })

  it('leads from a topic to its messages, and shows their text as text', async () => {
    await page.goto(`${served.url}/#/topics`)
    await page.getByLabel('Search topics').fill('pageord')
    await page.getByRole('link', { name: TOPIC, exact: true }).click()
    await page.getByRole('link', { name: 'Browse messages' }).click()
    await page.getByRole('link', { name: '<img' }).click()
    await page.getByRole('heading', { name: 'Properties' }).waitFor()
    assert.equal(await page.locator('pre').textContent(), TRAP)
    assert.equal(await page.locator('img').count(), 0)
  })

  it('fits a phone and a desktop in every view', async () => {
    const views = ['topics', `topic?topic=${TOPIC}`, 'groups', `group?group=${GROUP}`, `messages?topic=${TOPIC}`]
    for (const view of [...views, 'dead-letters', `dead-letters?group=${GROUP}`, 'delayed', 'brokers', 'overview']) {
      await page.goto(`${served.url}/#/${view}`)
      // Otherwise the table of the previous view could satisfy the wait.
      await page.reload()
      await page.locator('table, .problems').first().waitFor()
      for (const width of [400, 1000, 1280]) {
        await page.setViewportSize({ width, height: 800 })
        const { scrollWidth } = await page.evaluate<{ scrollWidth: number }>(
          '({ scrollWidth: document.documentElement.scrollWidth })'
        )
        assert.ok(scrollWidth <= width, `${view} is ${scrollWidth} wide`)
      }
    }
  })

  it('follows a failing message from the overview to its reason, and replays it', async () => {
    await page.goto(served.url)
    await page.getByRole('link', { name: /has 3 dead letters; last error/ }).click()
    await page.getByRole('cell', { name: consumer.consumer.clientId! }).waitFor()
    await page.getByRole('link', { name: 'Dead letters by reason' }).click()
    await page.getByRole('row', { name: /^Error: the database is down 2 / }).waitFor()
    await page.getByRole('link', { name: /^TypeError/ }).click()
    await page.getByRole('link', { name: /^<img/ }).click()
    assert.equal(await page.getByLabel('Failure reason').locator('.body').textContent(), TRAP)
    assert.match((await page.getByLabel('Stack').textContent())!, /^at listener .*console-page/)
    isRefused = false
    await page.getByRole('button', { name: 'Replay', exact: true }).click()
    await page.getByText('Replayed 1 of 1').waitFor()
    const [replayed] = await consumer.untilReceived(1)
    assert.equal(replayed!.getProperty('__ORIGINAL_MSG_ID'), trapId)
  })

  it('flags the group until the rest is replayed by reason', async () => {
    await page.goto(`${served.url}/#/groups`)
    await page
      .getByRole('row', { name: GROUP })
      .getByText(/^(Fault|Warning)$/)
      .waitFor()
    await page.goto(`${served.url}/#/dead-letters?group=${GROUP}`)
    await page.getByRole('link', { name: 'Error: the database is down' }).click()
    await page.getByRole('button', { name: 'Replay all with this reason' }).click()
    await page.getByText('Replayed 2 of 2').waitFor()
    await page.getByText('No pending dead letters.').waitFor()
    await consumer.untilReceived(3)
    assert.deepEqual(consumer.bodies, [TRAP, 'one', 'two'])
  })

  it('cancels a delayed message after a question', async () => {
    await producer.send({ topic: 'PageTimers', keys: 'order-7', body: 'x', delayMs: 600_000 })
    await page.goto(`${served.url}/#/delayed?search=PageTimers`)
    const questions: string[] = []
    page.once('dialog', dialog => {
      questions.push(dialog.message())
      void dialog.accept()
    })
    await page.getByRole('button', { name: 'Cancel' }).click()
    await page.getByText('No delayed messages.').waitFor()
    assert.deepEqual(questions, ['Cancel message order-7? Topic PageTimers will never get it.'])
  })

  it('charts the messages that are sent and finished', async () => {
    await page.goto(served.url)
    await page.locator('.curve').getByText('Finished').waitFor()
    const { traffic } = JSON.parse((await ask(`${served.url}/api/overview`)).text) as Overview
    assert.ok(traffic.sent.at(-1)! >= 0 && traffic.sent.at(-1) !== null && traffic.finished.at(-1) !== null)
  })

  it('is not widened by a chart that has yet to follow a narrower window', async () => {
    await page.goto(served.url)
    const chart = page.locator('.curve .uplot')
    await chart.evaluate(element => void (element.style.width = '2000px'))
    assert.ok(await page.evaluate<boolean>('document.documentElement.scrollWidth <= innerWidth'))
  })

  it('tails a topic, and publishes to it', async () => {
    await page.goto(`${served.url}/#/tail?topic=${TOPIC}`)
    await page.getByText('Waiting for new messages').waitFor()
    await producer.send({ topic: TOPIC, body: 'just arrived' })
    await page.getByRole('link', { name: 'just arrived' }).waitFor()

    await page.goto(`${served.url}/#/publish?topic=${TOPIC}`)
    await page.getByLabel('Body').fill('from the\npage')
    await page.getByLabel('Tag').fill('manual')
    await page.getByLabel('Properties').fill('region=eu\n')
    await page.getByRole('button', { name: 'Publish' }).click()
    await page.getByText('Published as').waitFor()
    const published = (await consumer.untilReceived(5)).find(({ tags }) => tags === 'manual')!
    assert.deepEqual([String(published.body), published.getProperty('region')], ['from the\npage', 'eu'])
  })

  it('searches bodies, and pauses at a page of matches until it is told to go on', async () => {
    await producer.sendBatch(numbered('Needle (', 120).map(body => ({ topic: 'PageSearch', body })))
    await until('all are readable', async () =>
      (await admin.topics.stats('PageSearch')).queues.some(each => each.maxOffset.eq(120))
    )
    await page.goto(`${served.url}/#/messages?topic=PageSearch`)
    await page.getByLabel('Body contains').fill('needle (0')
    await page.getByRole('button', { name: 'Search', exact: true }).click()
    await page.getByRole('button', { name: 'Search older messages' }).waitFor()
    assert.equal(await page.locator('output').textContent(), 'Searched 64 of 120 messages, found 64')
    await page.getByRole('button', { name: 'Search older messages' }).click()
    await page.getByText('Searched 120 of 120 messages, found 120').waitFor()
    assert.equal(await page.locator('tbody tr').count(), 120)
  })

  it('resets offsets after a preview', async () => {
    const topicLag = async () => (await admin.groups.lag(GROUP, { topic: TOPIC })).lag.toNumber()
    await consumer.consumer.shutdown()
    await until('all is committed', async () => (await topicLag()) === 0)
    await page.goto(`${served.url}/#/reset?group=${GROUP}`)
    await page.getByLabel('Reset to').selectOption('begin')
    await page.getByRole('button', { name: 'Preview' }).click()
    await page.getByText('Preview: this reset skips 0 messages and redelivers 5.').waitFor()
    assert.equal(await topicLag(), 0)
    await page.getByRole('button', { name: 'Reset offsets' }).click()
    await page.getByText('Done: the reset').waitFor()
    assert.equal(await topicLag(), 5)
    await page.goto(`${served.url}/#/group?group=${GROUP}`)
    await page.locator('h2:text("Oldest waiting message") + table').getByRole('link').waitFor()
  })

  it('lists the lite topics of a parent, tails one and publishes to it', async () => {
    const topic = 'PageChat'
    await admin.topics.create(topic, { attributes: { 'message.type': 'LITE' } })
    await admin.groups.create(topic, { liteParent: topic, liteMode: 'wildcard' })
    const names = [...Array.from({ length: 55 }, (_, at) => `s${at}`), 'z'.repeat(64), 's54']
    await Promise.all(names.map(liteTopic => producer.send({ topic, liteTopic, body: `to ${liteTopic}` })))
    await page.goto(`${served.url}/#/topic?topic=${topic}`)
    const rows = page.locator('table').first().locator('tbody tr')
    await page.getByRole('link', { name: 'Next' }).click()
    await page.getByRole('link', { name: 'zzz' }).waitFor()
    assert.equal(await rows.count(), 6)
    await page.setViewportSize({ width: 400, height: 800 })
    assert.ok((await page.evaluate<number>('document.documentElement.scrollWidth')) <= 400)
    await page.setViewportSize({ width: 1280, height: 800 })
    await page.getByLabel('Search by prefix').fill('s5')
    await page.getByText('6 lite topics', { exact: true }).waitFor()
    await page.getByLabel('Largest lag first').click()
    await rows.first().getByRole('link', { name: 's54' }).click()
    await page.getByText('2 messages', { exact: true }).waitFor()
    await page.getByRole('link', { name: 'Publish' }).click()
    await page.getByLabel('Lite topic').waitFor()
    await page.getByLabel('Body').fill('from the page')
    await page.getByRole('button', { name: 'Publish' }).click()
    await page.getByText('Published as').waitFor()
    await page.goBack()
    await page.getByRole('link', { name: 'from the page' }).click()
    await page.getByRole('link', { name: 's54', exact: true }).waitFor()

    await page.goto(`${served.url}/#/reset?group=${topic}`)
    await page.getByLabel('Reset to').selectOption('end')
    await page.getByRole('button', { name: 'Preview' }).click()
    await page.getByRole('button', { name: 'Reset offsets' }).click()
    await page.getByText('Done: the reset moves the group in all its lite topics').waitFor()
    assert.equal((await admin.groups.lag(topic)).lag.toNumber(), 0)
  })

  it('creates, edits, pauses and deletes a schedule', async () => {
    await page.goto(`${served.url}/#/schedules`)
    await page.getByRole('link', { name: 'New schedule' }).click()
    const fields = { Name: 'nightly', Topic: TOPIC, 'Cron expression': '0 3 1 1 *', Body: TRAP, Properties: 'a=b' }
    for (const [label, text] of Object.entries(fields)) await page.getByLabel(new RegExp(`^${label}`)).fill(text)
    await page.getByRole('button', { name: 'Save' }).click()
    await page.getByRole('link', { name: 'New schedule' }).click()
    for (const [label, text] of Object.entries(fields)) await page.getByLabel(new RegExp(`^${label}`)).fill(text)
    await page.getByRole('button', { name: 'Save' }).click()
    await page.getByText('schedule nightly exists already').waitFor()
    assert.match(tab.complaints.splice(0).join(), /status of 400/)
    await page.goBack()
    await page.getByRole('link', { name: 'nightly' }).click()
    await page.getByLabel('Time zone').fill('Asia/Tokyo')
    await page.getByRole('button', { name: 'Save' }).click()
    await page.getByText('0 3 1 1 * (Asia/Tokyo)').waitFor()
    const { message } = (await admin.schedules.get('nightly'))!
    assert.deepEqual([String(message.body), message.properties], [TRAP, { a: 'b' }])
    await page.setViewportSize({ width: 400, height: 800 })
    assert.ok((await page.evaluate<number>('document.documentElement.scrollWidth')) <= 400)
    await page.setViewportSize({ width: 1280, height: 800 })
    await page.getByRole('button', { name: 'Pause' }).click()
    await page.getByRole('button', { name: 'Resume' }).waitFor()
    page.once('dialog', dialog => void dialog.accept())
    await page.getByRole('button', { name: 'Delete' }).click()
    await page.getByText('No schedules.').waitFor()
  })

  it('shows the use of a quota, and that it refuses', async () => {
    await admin.topics.create('Capped')
    await admin.quotas.set({ topic: 'Capped' }, { maxBytes: 10 })
    await producer.send({ topic: 'Capped', body: 'x' })
    await assert.rejects(producer.send({ topic: 'Capped', body: 'x' }), { quota: 'maxBytes' })
    await page.goto(`${served.url}/#/quotas`)
    await page.locator('tr', { hasText: /topic Capped.*max.?Bytes.*refusing.*\d+ B.*10 B/ }).waitFor()
  })

  it('asks no other server, and breaks no rule of its policy', async () => {
    assert.deepEqual([...asked], [served.url])
    assert.deepEqual(tab.complaints, [])
    assert.equal(await page.title(), 'RocketMQ console')
  })
})
