/** What the commands and the console say about a group's attempts, its skipped messages, its rate and its errors. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { SendRate, finishedRate } from '../../../ts/console/rates.js'
import type { GroupDetails } from '../../../ts/console/types.js'
import { readGroup } from '../../../ts/doctor/group.js'
import { Admin, NonRetryableError, type Producer, PushConsumer, type Server, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { ask, startConsole } from '../../support/checks/console.js'
import { succeeds } from '../../support/cli.js'
import { TestConsumer, gateway, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

function chargeCard(): never {
  const error = new NonRetryableError('declined')
  error.stack += '\n    at \u001b[31mpainted (a.js:1:1)'
  throw error
}

describe('the figures of a group', () => {
  // In the default directory, a broadcasting member would find its offsets of the previous run.
  const offsets = new TemporaryDirectory()
  let server: Server
  let producer: Producer
  let admin: Admin
  const run = async (...words: string[]) => (await succeeds([...words, '-n', server.nameServerAddress])).stdout
  const skipped = async (group: string) =>
    (await admin.groups.lag(group)).queues.reduce((sum, each) => sum + (each.skipped?.toNumber() ?? 0), 0)

  before(async () => {
    server = await startServer()
    producer = await startProducer(server)
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
  })

  after(async () => {
    await Promise.all([admin.shutdown(), producer.shutdown()])
    await server.shutdown()
    offsets[Symbol.dispose]()
  })

  for (const consumeMode of ['PULL', 'POP'] as const) {
    it(`count what its filter has skipped in ${consumeMode} mode, once however often it is read`, async () => {
      const topic = `Skipping${consumeMode}`
      await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
      const send = async (tags: string) => {
        for (const tag of tags) await producer.send({ topic, tags: tag, body: tag })
      }
      await send('baabbab')
      const options = { topic, consumerGroup: topic, expression: 'a', consumeMode }
      {
        await using consumer = await TestConsumer.start(server, options)
        await consumer.untilReceived(3)
        assert.equal(await skipped(topic), 4)
      }
      await send('bab')
      await admin.offsets.reset(topic, topic, 'begin')
      await using again = await TestConsumer.start(server, options)
      await again.untilReceived(4)
      assert.equal(await skipped(topic), 6)
      assert.match(await run('groups', 'show', topic), /its filter has skipped 6 messages/)
      assert.match(await run('groups'), new RegExp(`SKIPPED\n[^]*${topic} .* 6\n`))
    })
  }

  it('count a POP retry whose tag has left the subscription', async () => {
    const options = {
      topic: 'Narrowed',
      consumerGroup: 'narrowed',
      consumeMode: 'POP'
    } as const
    await producer.send({ topic: 'Narrowed', tags: 'old', keys: 'job', body: 'x' })
    {
      await using _ = await TestConsumer.start(server, {
        ...options,
        retry: { backoff: 1_500 },
        listener: () => assert.fail('no'),
        onError: allow(LISTENER_FAILURE)
      })
      await until('it has failed', async () => {
        const [message] = await admin.messages.findByKey('Narrowed', 'job')
        return (await admin.messages.status('Narrowed', { message: message! }))[0]?.state === 'retrying'
      })
    }
    await using _ = await TestConsumer.start(server, { ...options, expression: 'new' })
    await until('it is counted', async () => (await skipped('narrowed')) === 1)
  })

  it('count what the filter of a broadcasting group has skipped', async () => {
    await admin.topics.create('Broadcast', { readQueueNums: 1, writeQueueNums: 1 })
    const options = { topic: 'Broadcast', consumerGroup: 'listeners', expression: 'a' }
    await using consumer = await TestConsumer.start(server, {
      ...options,
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: offsets.path
    })
    for (const tags of 'bba') await producer.send({ topic: 'Broadcast', tags, body: tags })
    await consumer.untilReceived(1)
    assert.match(await run('groups', 'show', 'listeners'), /its filter has skipped 2 messages/)
  })

  it('have a rate of sends without retries and dead letters', async () => {
    await sendTexts(producer, 'Retried', ['x'])
    const rate = new SendRate(admin)
    await rate.next(new AbortController().signal)
    await using _ = await TestConsumer.start(server, {
      topic: 'Retried',
      consumerGroup: 'retrying',
      retry: { attempts: 3, backoff: 10 },
      listener: () => Promise.reject(new Error('no')),
      onError: allow(LISTENER_FAILURE)
    })
    await until('it is dead', async () => (await admin.messages.countDeadLetters('retrying')) === 1)
    assert.equal(await rate.next(new AbortController().signal), 0)
    await sendTexts(producer, 'Retried', ['y'])
    assert.ok((await rate.next(new AbortController().signal))! > 0)
  })

  it('have the attempts that its members make, and those of its setting without members', async () => {
    await sendTexts(producer, 'Attempts', ['x'])
    await admin.groups.create('idle', { retryMaxTimes: 2 })
    const common = { topic: 'Attempts' }
    await using own = await TestConsumer.start(server, { ...common, consumerGroup: 'own', retry: { attempts: 5 } })
    await using usual = await TestConsumer.start(server, { ...common, consumerGroup: 'usual' })
    await using all = await TestConsumer.start(server, {
      ...common,
      consumerGroup: 'all',
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: offsets.path
    })
    await using orderly = new PushConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup: 'orderly' })
    orderly.subscribe('Attempts')
    orderly.eachMessage(() => undefined, { orderly: true })
    await orderly.start()
    await Promise.all([own, usual, all].map(each => each.untilReceived(1)))
    const list = await run('groups')
    const expected = {
      idle: '2 +3 \\(group\\)',
      own: '4 +5',
      usual: '16 +17 \\(group\\)',
      all: '0 +1',
      orderly: 'unlimited +unlimited'
    }
    for (const [group, cells] of Object.entries(expected)) {
      assert.match(list, new RegExp(`^${group} +yes +no +${cells}( +-)?$`, 'm'))
    }
    assert.match(await run('groups', 'show', 'own'), /NODE_JS +5\n[^]*RETRIES does not apply/)
  })

  it('have the rate of finished messages, not that of fetched ones', async () => {
    await sendTexts(producer, 'Slow', numbered('job', 200))
    const { passed, open } = gateway()
    let calls = 0
    await using consumer = await TestConsumer.start(server, {
      topic: 'Slow',
      consumerGroup: 'slow',
      consumeThreadMax: 1,
      listener: async () => (++calls > 10 ? passed : undefined)
    })
    const page = await startConsole(server.nameServerAddress)
    try {
      await consumer.untilReceived(10)
      const { state } = JSON.parse((await ask(`${page.url}/api/group?group=slow`)).text) as GroupDetails
      assert.ok(state.consumeTps > 0 && state.consumeTps <= 1, `${state.consumeTps}`)
    } finally {
      open()
      await page.close()
    }
  })

  it('have the rate of its offsets if its members count nothing', async () => {
    await sendTexts(producer, 'Uncounted', ['first'])
    await using consumer = await TestConsumer.start(server, {
      topic: 'Uncounted',
      consumerGroup: 'uncounted',
      consumeMode: 'POP'
    })
    const sample = (count: number) =>
      until('all is acknowledged', async () => {
        const snapshot = await readGroup(admin, 'uncounted', undefined)
        return consumer.received.length === count && snapshot.progress.lag === 0 && snapshot
      })
    const first = (await sample(1)).progress
    await sendTexts(producer, 'Uncounted', numbered('job', 30))
    const { progress, members, blocking } = await sample(31)
    const infos = [{ clientId: 'silent', info: new Error('it does not respond') }]
    const later = { members, infos, blocking, progress: { ...progress, atMs: first.atMs + 10_000 } }
    assert.equal(finishedRate('uncounted', later, first).toFixed(3), '3.000')
  })

  it("show a dead letter's stack as text", async () => {
    const { msgId } = await producer.send({ topic: 'Failing', body: 'x' })
    await using _ = await TestConsumer.start(server, {
      topic: 'Failing',
      consumerGroup: 'failing',
      listener: chargeCard,
      onError: allow(LISTENER_FAILURE)
    })
    await until('it is dead', async () => (await admin.messages.countDeadLetters('failing')) === 1)
    const commands = [
      ['dlq', 'ls', '-g', 'failing'],
      ['messages', 'status', msgId, '-t', 'Failing'],
      ['messages', 'show', msgId, '-t', '%DLQ%failing']
    ]
    for (const words of commands) {
      const text = await run(...words)
      assert.match(text, /NonRetryableError: declined\n {4}at chargeCard \(.*group-figures/, words.join(' '))
      assert.ok(text.includes('painted') && !text.includes('\u001b'), text)
    }
  })
})
