/** The lite consumers of Apache's gRPC SDKs, on their default settings, on one of our brokers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type Server, startServer } from '../../ts/index.js'
import '../support/background-errors.js'
import { LITE_PARENT, createLiteGroup } from '../support/clients/lite.js'
import { until } from '../support/until.js'
import { type LiteStart, type Received, SDK_LANGUAGES, Sdk } from './helpers/sdks.js'

/** SDKs send all their names again after 30 s, which would hide a lost subscription. */
const BEFORE_A_SYNC = { timeoutMs: 25_000 }

const bodiesIn = (messages: readonly Received[], name: string) =>
  messages.filter(({ liteTopic }) => liteTopic === name).map(({ body }) => body)
const untilPushed = (pushed: readonly Received[], count: number) =>
  until(`${count} messages are pushed`, () => pushed.length >= count, BEFORE_A_SYNC)

for (const language of SDK_LANGUAGES) {
  describe(`lite topics with Apache's SDK for ${language}`, () => {
    let server: Server
    let admin: Admin
    let sdk: Sdk

    /** A new parent with a producer. Without attributes, its group is left to be created by its first member. */
    async function parent(topic: string, attributes?: Record<string, string>, retries?: number) {
      const on = { endpoints: server.grpcAddress!, topic, group: `of${topic}` }
      await admin.topics.create(topic, LITE_PARENT)
      const port = Number(server.brokerAddress.split(':')[1])
      if (attributes) await createLiteGroup(port, on.group, topic, attributes, retries)
      const producer = await sdk.producer(on)
      async function send(liteTopic: string, ...bodies: string[]): Promise<void> {
        for (const body of bodies) await producer.send({ body, liteTopic })
      }
      return { on, send }
    }

    before(async () => {
      server = await startServer({ grpcPort: 0 })
      admin = new Admin({ namesrvAddr: server.nameServerAddress })
      await admin.start()
      sdk = await Sdk.start(language)
      await until('the SDK connects', () => sdk.producer({ endpoints: server.grpcAddress!, topic: 'WarmUp' }))
    })

    after(async () => {
      await sdk?.[Symbol.asyncDispose]()
      await admin.shutdown()
      await server.shutdown()
    })

    describe('on our broker', { concurrency: true }, () => {
      it('pushes the names that it has at the time, each in order', async () => {
        const { on, send } = await parent('Chats')
        const sent = Array.from({ length: 40 }, (_, index) => String(index))
        await Promise.all([send('ann', ...sent), send('bob', ...sent), send('cy', 'early')])
        const { pushed, subscribe, unsubscribe } = await sdk.litePushConsumer(on)
        await subscribe('ann')
        await subscribe('bob')
        await untilPushed(pushed, 80)
        await unsubscribe('ann')
        await send('ann', 'missed')
        await subscribe('cy')
        await send('cy', 'late')
        await untilPushed(pushed, 82)
        assert.deepEqual(
          ['ann', 'bob', 'cy'].map(name => bodiesIn(pushed, name)),
          [sent, sent, ['early', 'late']]
        )
      })

      it('gives a name of an exclusive group to its latest subscriber', async () => {
        const { on, send } = await parent('Sessions', { model: 'Exclusive' })
        const [first, second] = await Promise.all([sdk.litePushConsumer(on), sdk.litePushConsumer(on)])
        await first.subscribe('session')
        await second.subscribe('session')
        if (language === 'Java') {
          await until('the first has heard', async () => (await first.names()).length === 0, BEFORE_A_SYNC)
        }
        await send('session', '1', '2', '3')
        await untilPushed(second.pushed, 3)
        assert.deepEqual(first.pushed, [])
      })

      it('pushes all names to a wildcard group, and refuses its subscriptions', async () => {
        const { on, send } = await parent('Audit', { wildcard: 'true' })
        await send('old', 'x')
        const { pushed, subscribe } = await sdk.litePushConsumer(on)
        await send('new', 'x')
        await untilPushed(pushed, 2)
        assert.deepEqual(pushed.map(({ liteTopic }) => liteTopic).sort(), ['new', 'old'])
        await assert.rejects(subscribe('old'), /wildcard/)
      })

      it('retries until a message is a dead letter, and goes on with its name', async () => {
        const { on, send } = await parent('Tasks', {}, 1)
        await send('task', 'fail', 'next')
        const { pushed, subscribe } = await sdk.litePushConsumer(on)
        await subscribe('task')
        await until('there is a dead letter', async () => (await admin.messages.countDeadLetters(on.group)) === 1)
        await send('task', 'last')
        const expected = [...(language === 'Node.js' ? [] : ['fail']), 'fail', 'next', 'last']
        await untilPushed(pushed, expected.length)
        // Go does not wait for a retry.
        const ordered = (bodies: string[]) => (language === 'Go' ? bodies.toSorted() : bodies)
        assert.deepEqual(ordered(bodiesIn(pushed, 'task')), ordered(expected))
      })

      it("refuses a name beyond the group's quota", async () => {
        const { subscribe } = await sdk.litePushConsumer((await parent('Few', { 'client.quota': '1' })).on)
        await subscribe('one')
        await assert.rejects(subscribe('two'), /quota/i)
      })

      if (language !== 'Python') {
        it('suspends one name, without using an attempt or holding up another', async () => {
          const { on, send } = await parent('Tenants', {}, 0)
          await send('slow', 'suspend', 'behind')
          const { pushed, subscribe } = await sdk.litePushConsumer(on)
          await subscribe('slow')
          await untilPushed(pushed, 1)
          await send('other', 'free')
          await subscribe('other')
          await untilPushed(pushed, 4)
          assert.deepEqual(bodiesIn(pushed, 'slow'), ['suspend', 'suspend', 'behind'])
          assert.deepEqual(new Set(pushed.map(({ attempt }) => attempt)), new Set([1]))
        })
      }

      if (language === 'Java' || language === 'Node.js') {
        it('starts each name where its offset option says', async () => {
          const { on, send } = await parent('Feeds')
          const starts: [LiteStart, string][] = [
            ['min 0', '0123'],
            ['max 0', '3'],
            ['offset 1', '123'],
            ['tail 1', '23'],
            [`time ${Date.now() + 3_600_000}`, '3']
          ]
          const { pushed, subscribe } = await sdk.litePushConsumer(on)
          for (const [index, [from]] of starts.entries()) {
            await send(`n${index}`, '0', '1', '2')
            await subscribe(`n${index}`, from)
            await send(`n${index}`, '3')
          }
          await untilPushed(pushed, 11)
          assert.deepEqual(
            starts.map(([from], index) => [from, bodiesIn(pushed, `n${index}`).join('')]),
            starts
          )
        })
      }

      if (language === 'Java' || language === 'Python') {
        it('receives again in a simple consumer what it did not acknowledge', async () => {
          const { on, send } = await parent('Jobs')
          await send('job', '1', '2')
          await send('other', 'x')
          const consumer = await sdk.liteSimpleConsumer(on)
          // Python's quota is 0 until the settings arrive, and its start does not wait for them.
          await until('it has subscribed', () => consumer.subscribe('job').then(() => true))
          assert.deepEqual(bodiesIn(await consumer.take(2, false), 'job'), ['1', '2'])
          assert.deepEqual(bodiesIn(await consumer.take(2), 'job'), ['1', '2'])
          assert.deepEqual(await consumer.receive(), [])
          assert.ok((await admin.groups.lag(on.group)).lag.isZero())
        })
      }
    })
  })
}
