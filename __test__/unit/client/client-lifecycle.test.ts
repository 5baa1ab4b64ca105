import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import { PushConsumer } from '../../../ts/consumer/push-consumer.js'
import { Producer } from '../../../ts/producer/producer.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers, withEndlessSlices } from '../helpers/mock-timers.js'

withEndlessSlices()

/** A client that is not started, and how its name server is found. */
interface Fixture {
  readonly client: Producer | PushConsumer
  readonly remoting: FakeRemoting
  readonly foundNameServer: () => void
}

const KINDS = ['producer', 'push consumer'] as const

/** @param group one that is invalid fails the start */
function setUp(t: TestContext, kind: (typeof KINDS)[number], group = 'g'): Fixture {
  mockTimers(t)
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 1 } })
  let find!: (address: string) => void
  const found = new Promise<string>(resolve => (find = resolve))
  const options = { namesrvAddr: () => found, onError: () => undefined }
  const registry = registryOf(remoting)
  const foundNameServer = (): void => find('127.0.0.1:9876')
  if (kind === 'producer') {
    return { client: new Producer({ ...options, producerGroup: group }, registry), remoting, foundNameServer }
  }
  const consumer = new PushConsumer({ ...options, consumerGroup: group }, registry)
  consumer.subscribe('T')
  consumer.registerMessageListener(() => undefined)
  return { client: consumer, remoting, foundNameServer }
}

for (const kind of KINDS) {
  describe(`the life of a ${kind}`, () => {
    it('begins once, and the loops over status() end with it', async t => {
      const { client, foundNameServer } = setUp(t, kind)
      const reading = client.status()[Symbol.asyncIterator]()
      foundNameServer()
      const starting = client.start()
      await assert.rejects(client.start(), { code: 'RMQ_STATE' })
      await starting
      assert.equal(client.state, 'RUNNING')
      await client.shutdown()
      assert.equal(client.state, 'SHUTDOWN_ALREADY')
      let last = await reading.next()
      while (last.done !== true) last = await reading.next()
      await client.shutdown()
      await assert.rejects(client.start(), { code: 'RMQ_STATE' })
    })

    it('ends for good with a shutdown after a failed start, and so do the loops over status()', async t => {
      const { client } = setUp(t, kind, 'no group!')
      const reading = client.status().next()
      await assert.rejects(client.start(), { code: 'RMQ_CONFIG' })
      assert.equal(client.state, 'START_FAILED')
      await client.shutdown()
      assert.equal(client.state, 'SHUTDOWN_ALREADY')
      assert.deepEqual(await reading, { done: true, value: undefined })
      await assert.rejects(client.start(), { code: 'RMQ_STATE', message: /was shut down/ })
    })

    it('is not started again by a retry once a shutdown waits for the start that fails', async t => {
      const { client } = setUp(t, kind)
      const controller = new AbortController()
      const retried = client.start({ signal: controller.signal }).catch(() => client.start())
      const ending = client.shutdown()
      controller.abort()
      await assert.rejects(retried, { code: 'RMQ_STATE', message: /was shut down/ })
      await ending
    })

    it('gives up the start when the signal fires', async t => {
      const { client, remoting } = setUp(t, kind)
      const controller = new AbortController()
      const starting = client.start({ signal: controller.signal })
      controller.abort()
      await assert.rejects(starting, { code: 'RMQ_ABORTED' })
      await settle()
      assert.equal(remoting.closed, true)
    })

    it('refuses what is no signal, and can be started all the same', async t => {
      const { client, foundNameServer } = setUp(t, kind)
      const signal = 'soon' as never
      await assert.rejects(client.start({ signal }), { code: 'RMQ_ARGUMENT' })
      foundNameServer()
      await client.start()
      await assert.rejects(client.shutdown({ signal }), { code: 'RMQ_ARGUMENT' })
      await client.shutdown()
    })

    it('does not keep a shutdown waiting whose signal fires while it starts, and ends as soon as it has started', async t => {
      const { client, remoting, foundNameServer } = setUp(t, kind)
      const starting = client.start()
      const controller = new AbortController()
      const ending = client.shutdown({ signal: controller.signal })
      controller.abort()
      await ending
      assert.equal(client.state, 'START_FAILED')
      foundNameServer()
      await starting
      await settle()
      assert.equal(client.state, 'SHUTDOWN_ALREADY')
      assert.equal(remoting.closed, true)
    })
  })
}
