/** What `health()` and `doctor` say about workers that hang, fail or are rate limited. The 10 s that they wait pass side by side. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { examineGroup } from '../../../ts/doctor/group.js'
import type { Producer, QueueHealth, Server } from '../../../ts/index.js'
import { Admin, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import type { ConsumerOptions } from '../../support/clients/clients.js'
import { TestConsumer, gateway, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

const queuesOf = async ({ consumer }: TestConsumer): Promise<QueueHealth[]> =>
  (await consumer.health()).queues.filter(({ messageQueue }) => !messageQueue.topic.startsWith('%'))

describe('a consumer that makes no progress', { concurrency: true }, () => {
  let server: Server
  let admin: Admin
  let producer: Producer

  before(async () => {
    server = await startServer()
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })
  after(async () => {
    for (const each of [producer, admin, server]) await each.shutdown()
  })

  async function start(topic: string, options: Omit<ConsumerOptions, 'topic'>): Promise<TestConsumer> {
    await admin.topics.create(topic, { readQueueNums: 2, writeQueueNums: 2 })
    await sendTexts(producer, topic, numbered('job', 8))
    return TestConsumer.start(server, { topic, consumerGroup: topic, onError: allow(LISTENER_FAILURE), ...options })
  }

  const findings = async (group: string) =>
    String((await examineGroup(admin, group, undefined, 1)).map(({ what }) => what))

  it('blames the listener when all POP workers hang, and not a rate limit in pull mode', async () => {
    await using paced = await start('Paced', { rateLimit: { max: 1, intervalMs: 600_000 } })
    await paced.untilReceived(1)
    const { passed, open } = gateway()
    const listener = () => passed
    await using hanging = await start('Hanging', {
      consumeMode: 'POP',
      consumeThreadMax: 2,
      invisibleTimeMs: 5_000,
      listener
    })
    const states = async (of: TestConsumer) =>
      (await queuesOf(of)).map(({ heldUpBy, limitedBy }) => [heldUpBy, limitedBy])
    assert.ok((await queuesOf(hanging)).every(({ heldUpBy }) => heldUpBy === undefined))
    await until(
      'it is held up',
      async () => (await queuesOf(hanging)).every(({ heldUpBy }) => heldUpBy === 'listener'),
      { everyMs: 500 }
    )
    assert.match(
      await findings('Hanging'),
      /^all workers of member .* of group Hanging may hang: a listener call has run for/
    )
    assert.deepEqual(await states(paced), [
      [undefined, 'rateLimit'],
      [undefined, 'rateLimit']
    ])
    open()
    await hanging.untilReceived(8)
    assert.ok((await queuesOf(hanging)).every(({ heldUpBy }) => heldUpBy === undefined))
  })

  it('names the topic of which every POP delivery fails', async () => {
    await using failing = await start('Broken', { consumeMode: 'POP', listener: () => assert.fail('broken') })
    await until('it is noticed', async () => String((await failing.consumer.health()).failingTopics) === 'Broken')
    assert.match(await findings('Broken'), /^every delivery to group Broken failed/)
  })
})
