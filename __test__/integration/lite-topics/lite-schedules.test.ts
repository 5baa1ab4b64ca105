/** Schedules that send to a lite topic. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { ScheduleForm } from '../../../ts/console/types.js'
import { startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { ask, startConsole, tokenOf } from '../../support/checks/console.js'
import { numbers, take } from '../../support/checks/lite-topics.js'
import { succeeds } from '../../support/cli.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { LITE_PARENT } from '../../support/clients/lite.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Tenants'
const settingsFor = (liteTopic: string) => ({ everyMs: 1_000, message: { topic, liteTopic, body: 'tick' } })

describe('a schedule with a lite topic', () => {
  it('sends to it, and is applied only when it differs', async () => {
    await using server = await startServer()
    await using admin = await startAdmin(server)
    const apply = async (liteTopic: string) => {
      const changes = await admin.apply({
        topics: { [topic]: LITE_PARENT },
        schedules: { tick: settingsFor(liteTopic) }
      })
      return changes.flatMap(({ settings }) => settings.map(({ name }) => name))
    }
    await apply('acme')
    const [message] = await take(1, { namesrvAddr: server.nameServerAddress, topic, liteTopic: 'acme' })
    assert.equal(message?.schedule?.name, 'tick')
    assert.deepEqual(await apply('acme'), [])
    assert.deepEqual(await apply('other'), ['message.liteTopic'])
    const { liteTopic, properties } = (await admin.schedules.get('tick'))!.message
    assert.deepEqual([liteTopic, properties], ['other', {}])
    await assert.rejects(admin.schedules.set('tick', settingsFor('a.b')), /letters, digits/)
  })

  it('is set on the command line, and edited in the console', async () => {
    await using server = await startServer()
    await using admin = await startAdmin(server)
    await admin.topics.create(topic, LITE_PARENT)
    const line = `schedules set tick {} -t ${topic} --lite-topic acme --every 5m -n ${server.nameServerAddress}`
    await succeeds(line.split(' '))
    const page = await startConsole(server.nameServerAddress, true)
    try {
      const form = JSON.parse((await ask(`${page.url}/api/schedule?name=tick`)).text) as ScheduleForm
      assert.equal(form.liteTopic, 'acme')
      const headers = { origin: page.url, 'x-console-token': await tokenOf(page) }
      const url = `${page.url}/api/schedules/set?name=tick&topic=${topic}&liteTopic=other&everyMs=1000`
      await fetch(url, { method: 'POST', headers, body: '{}' })
      assert.equal((await admin.schedules.get('tick'))?.message.liteTopic, 'other')
    } finally {
      await page.close()
    }
  })

  it('can be set again after an added broker has moved its lite topic', async () => {
    await using first = await startServer({ config: { brokerName: 'broker-a' } })
    await using admin = await startAdmin(first)
    await admin.topics.create(topic, LITE_PARENT)
    for (const name of numbers(8)) await admin.schedules.set(name, settingsFor(name))
    await using _ = await startServer({ nameServers: [first.nameServerAddress], config: { brokerName: 'broker-b' } })
    await until('both have registered', async () => (await admin.brokers.list()).length === 2)
    await admin.topics.create(topic, LITE_PARENT, { brokers: ['broker-b'] })
    for (const name of numbers(8))
      assert.equal((await admin.schedules.set(name, settingsFor(name))).brokerName, 'broker-a')
  })

  it('fires on the broker to which producers send that lite topic', async () => {
    await using first = await startServer({ config: { brokerName: 'broker-a' } })
    await using _ = await startServer({ nameServers: [first.nameServerAddress], config: { brokerName: 'broker-b' } })
    await using admin = await startAdmin(first)
    await until('both have registered', async () => (await admin.brokers.list()).length === 2)
    await assert.rejects(admin.schedules.set('tick', settingsFor('acme')), /create the topic first/)
    await admin.topics.create(topic, LITE_PARENT)
    await using producer = await startProducer(first)
    const nameOn = new Map<string, string>()
    for (const name of numbers(12)) {
      const { brokerName } = (await producer.send({ topic, liteTopic: name, body: 'job' })).messageQueue
      assert.equal((await admin.schedules.set(name, settingsFor(name))).brokerName, brokerName)
      nameOn.set(brokerName, name)
    }
    await assert.rejects(
      admin.schedules.set(nameOn.get('broker-a')!, settingsFor(nameOn.get('broker-b')!)),
      /fires on broker broker-a, but lite topic \d+ of Tenants is only on broker-b; delete/
    )
    await admin.topics.create('Others', { ...LITE_PARENT, readQueueNums: 3, writeQueueNums: 3 })
    for (const name of numbers(12)) {
      const message = { topic: 'Others', liteTopic: name, body: 'job' }
      const { brokerName } = (await producer.send(message)).messageQueue
      const firesOn = (await admin.schedules.get(name))!.brokerName
      const changed = admin.schedules.set(name, { ...settingsFor(name), message })
      await (firesOn === brokerName ? changed : assert.rejects(changed, /of Others is only on/))
    }
  })
})
