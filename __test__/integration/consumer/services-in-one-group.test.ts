/** Members of one group that have nothing in common each get all their messages. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { examineGroup } from '../../../ts/doctor/group.js'
import { PushConsumer, type PushConsumerInit, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { numbered } from '../../support/clients/clients.js'
import { FROM_FIRST, setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, LISTENER_FAILURE)

const BODIES = numbered('m', 8)

async function setUpGroup(masters = 1) {
  const stack = new AsyncDisposableStack()
  const config = { messageDelayLevel: '1s' }
  const setup = stack.use(await setUp([], { clock: 'virtual', config }))
  const { server, admin, producer } = setup
  for (let n = 1; n < masters; n++)
    stack.use(
      await startServer({ nameServers: [server.nameServerAddress], config: { ...config, brokerName: `m${n}` } })
    )
  await until('all have registered', async () => (await admin.brokers.list()).length === masters)
  await admin.apply({ topics: { Orders: { queues: 2 }, Refunds: { queues: 2 } } })

  /** With `failsOnce`, only retries succeed. */
  async function service(topic: string, tags: string, options: Partial<PushConsumerInit> = {}, failsOnce = false) {
    const got = new Set<string>()
    const common = { namesrvAddr: server.nameServerAddress, consumerGroup: 'g', retry: { backoff: 100 } }
    const consumer = stack.use(new PushConsumer({ ...FROM_FIRST, ...common, ...options }))
    consumer.subscribe(topic, tags, ({ body, reconsumeTimes }) => {
      if (failsOnce && reconsumeTimes === 0) throw new Error('once')
      got.add(`${body}`)
    })
    await consumer.start()
    const gets = (bodies: string[]) =>
      until(`${topic} ${tags} has all`, () => {
        server.clock.advance('100ms')
        return bodies.every(body => got.has(body))
      })
    return { gets, stop: () => consumer.shutdown() }
  }

  return {
    ...setup,
    service,
    send: (topic: string, tags: string, bodies = BODIES) =>
      Promise.all(bodies.map(body => producer.send({ topic, tags, body }))),
    [Symbol.asyncDispose]: () => stack.disposeAsync()
  }
}

describe('members with different topics', { concurrency: true }, () => {
  it('each read all queues of their own, which is no finding of doctor', async () => {
    await using group = await setUpGroup()
    const services = [await group.service('Orders', '*'), await group.service('Refunds', '*')]
    await Promise.all([group.send('Orders', 'a'), group.send('Refunds', 'a')])
    await Promise.all(services.map(({ gets }) => gets(BODIES)))
    assert.doesNotMatch(JSON.stringify(await examineGroup(group.admin, 'g', undefined, 0)), /differ/)
  })

  for (const masters of [1, 2]) {
    it(`each get their own retries, with ${masters} masters`, async () => {
      await using group = await setUpGroup(masters)
      const services = [await group.service('Orders', '*', {}, true), await group.service('Refunds', '*', {}, true)]
      await Promise.all([group.send('Orders', 'a'), group.send('Refunds', 'a')])
      await Promise.all(services.map(({ gets }) => gets(BODIES)))
    })
  }
})

describe('a member that has no tag in common with the others', { concurrency: true }, () => {
  for (const consumeMode of ['PULL', 'POP'] as const) {
    it(`gets what was sent while it restarted: ${consumeMode}`, async () => {
      await using group = await setUpGroup()
      const stopping = await group.service('Orders', 'a', { consumeMode })
      const staying = await group.service('Orders', 'b', { consumeMode })
      await stopping.stop()
      await group.send('Orders', 'b', ['before'])
      await group.send('Orders', 'a')
      await staying.gets(['before'])
      if (consumeMode === 'PULL') {
        await group.send('Orders', 'b')
        await staying.gets(BODIES)
      }
      await (await group.service('Orders', 'a', { consumeMode })).gets(BODIES)
    })
  }

  it('holds up a job queue for two minutes at most if it stays away', async () => {
    await using group = await setUpGroup()
    const stopping = await group.service('Orders', 'a', { consumeMode: 'POP' })
    const staying = await group.service('Orders', 'b', { consumeMode: 'POP' })
    await stopping.stop()
    await group.send('Orders', 'a', numbered('unwanted', 2))
    await group.send('Orders', 'b')
    group.server.clock.advance('2m')
    await staying.gets(BODIES)
  })
})
