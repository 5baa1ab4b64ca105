/** What people bring from other schedulers and queues, and from their own databases. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { Admin, PushConsumer, type ServerOptions, VirtualClock, startServer } from '../../../ts/index.js'
import { succeeds } from '../../support/cli.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { bodiesOf, createTopic } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

const topic = 'Jobs'
const message = { topic, body: '{}' }

async function open(options: ServerOptions = {}) {
  const server = await startServer(options)
  const admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  const reports: string[] = []
  const producer = await startProducer(server, { onError: error => reports.push(error.message) })
  return {
    server,
    admin,
    producer,
    reports,
    async [Symbol.asyncDispose]() {
      for (const each of [producer, admin, server]) await each.shutdown()
    }
  }
}

it('a cron expression that would mean something else is refused, and all others keep their meaning', async () => {
  await using setup = await open({ clock: new VirtualClock(new Date('2030-01-01T00:00:07Z')) })
  const next = async (cron: string) =>
    new Date((await setup.admin.schedules.set('job', { cron, message })).nextDueAt!).toISOString().slice(5, 16)
  for (const cron of ['0 0 9 ? * 2 *', '0 15 10 ? * 6L 2030', '0 0 9 ? * MON,3 *'])
    await assert.rejects(next(cron), /as names/)
  for (const cron of ['*/360 * * * *', '0 0 */25 * * *', '0/61 * * * * *'])
    await assert.rejects(next(cron), /use everyMs/)
  const kept = {
    '0 9 * * 2': '01-01T09:00',
    '0 0 9 ? * MON#2 *': '01-14T09:00',
    '0 15 10 ? * FRIL 2030': '01-25T10:15',
    '*/60 * * * *': '01-01T01:00',
    // Either day field will do.
    '0 0 20 * MON': '01-07T00:00',
    '@daily': '01-02T00:00'
  }
  for (const [cron, time] of Object.entries(kept)) assert.equal(await next(cron), time, cron)
})

it('such a schedule of an earlier release goes on, can be set again, and doctor points it out', async () => {
  using directory = new TemporaryDirectory()
  {
    await using earlier = await open({ dataDir: directory.path })
    await earlier.admin.schedules.set('job', { cron: '*/59 * * * *', message })
  }
  const file = join(directory.path, 'config', 'schedules.json')
  writeFileSync(file, readFileSync(file, 'utf8').replace('*/59', '*/90'))
  await using setup = await open({ dataDir: directory.path })
  const { nextDueAt } = await setup.admin.schedules.set('job', { cron: '*/90 * * * *', message })
  assert.equal(nextDueAt! % 3_600_000, 0)
  const { stdout } = await succeeds(['doctor', '-n', setup.server.nameServerAddress])
  assert.match(stdout, /schedule job may fire at other times than intended\n.*step of 90 minutes/)
})

it('a word that can only mean success acknowledges', async () => {
  await using setup = await open()
  const words = ['success', 'SUCCESS', 'Consume Success', 'commit']
  for (const body of words) await setup.producer.send({ topic, body })
  const [seen, errors] = [new Array<string>(), new Array<Error>()]
  await using consumer = new PushConsumer({
    namesrvAddr: setup.server.nameServerAddress,
    consumerGroup: 'workers',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    onError: error => errors.push(error)
  })
  consumer.subscribe(topic, '*', ({ body }) => seen[seen.push(String(body)) - 1])
  await consumer.start()
  await until('all have run', () => seen.length === words.length)
  await consumer.shutdown()
  assert.deepEqual(errors, [])
})

it('a lookup says that a key with a space cannot be found', async () => {
  await using setup = await open()
  await setup.producer.send({ ...message, keys: 'invoice 7' })
  await assert.rejects(setup.admin.messages.findByKey(topic, 'invoice 7'), /a space separates the keys/)
  await assert.rejects(setup.admin.messages.status(topic, { key: 'invoice 7' }), /a space separates the keys/)
})

it("a row's own fields fail no send, change no order, and are reported once", async () => {
  await using setup = await open()
  await createTopic(setup.admin, topic)
  await setup.producer.send({ topic, body: 'first' })
  const [mq] = await setup.producer.fetchPublishMessageQueues(topic)
  const own: object[] = [{ priority: 2 }, {}, { attempts: 0 }, { deduplicationId: null }, { jobId: 7 }]
  const rows = [...own, ...own].map((fields, index) => Object.assign({ topic, body: `row ${index}` }, fields))
  await Promise.all(rows.map((row, index) => (index === 1 ? setup.producer.send(row, mq!) : setup.producer.send(row))))
  assert.deepEqual(await bodiesOf(setup.admin, topic), ['first', ...rows.map(({ body }) => body)])
  assert.equal(setup.reports.length, 3, setup.reports.join('\n'))
})
