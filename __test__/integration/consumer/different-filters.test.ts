/** While the filters of a group differ, a message reaches a member that wants it, or becomes a dead letter. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { examineGroup } from '../../../ts/doctor/group.js'
import { LitePullConsumer, type MessageExt, MessageQueue, PushConsumer, type ServerOptions } from '../../../ts/index.js'
import {
  DIFFERENT_SUBSCRIPTIONS,
  LISTENER_FAILURE,
  OUTAGE,
  allow,
  allowInFile
} from '../../support/background-errors.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePorts } from '../../support/ports.js'
import { FROM_FIRST, setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const RETRIES = '%RETRY%g'

interface MemberOptions {
  /** The topics whose only queue it owns. */
  readonly owns: readonly string[]
  readonly kind?: 'concurrent' | 'orderly' | 'lite'
  readonly handler?: (message: MessageExt) => unknown
}

/** A group `g` on a topic `T` with one queue. The tests choose who owns that and the retry queue. */
async function setUpGroup(options: ServerOptions = {}) {
  const setup = await setUp([], { config: { messageDelayLevel: '1s' }, ...options })
  const { server, admin, producer } = setup
  await admin.apply({ topics: { T: { queues: 1 } } })
  const { brokerName } = (await admin.brokers.list())[0]!

  const consumers: { shutdown(): Promise<void> }[] = []

  async function member(filter: string, { owns, kind = 'concurrent', handler }: MemberOptions) {
    const received: MessageExt[] = []
    const allocate = () => owns.map(topic => new MessageQueue(topic, brokerName, 0))
    const common = {
      ...FROM_FIRST,
      namesrvAddr: server.nameServerAddress,
      consumerGroup: 'g',
      allocateMessageQueueStrategy: { name: 'chosen', allocate },
      ...(handler && { onError: allow(LISTENER_FAILURE, DIFFERENT_SUBSCRIPTIONS) })
    }
    const receive = async (message: MessageExt): Promise<unknown> => {
      received.push(message)
      return handler?.(message)
    }
    const consumer = kind === 'lite' ? new LitePullConsumer(common) : new PushConsumer(common)
    if (consumer instanceof LitePullConsumer) consumer.subscribe('T', filter)
    else if (kind === 'orderly') consumer.subscribe('T', filter, receive, { orderly: true })
    else consumer.subscribe('T', filter, receive)
    consumers.push(consumer)
    await consumer.start()
    if (consumer instanceof LitePullConsumer) void loop(consumer, receive)
    const texts = (): string[] => received.map(({ body }) => `${body}`)
    return {
      received,
      texts,
      gets: (text: string) => until(`${text} is received`, () => texts().includes(text)),
      queueCount: async () => (await consumer.health()).queues.length,
      changeFilter: (next: string) => consumer.subscribe('T', next),
      leave: () => consumer.shutdown()
    }
  }

  async function deadLetters(): Promise<MessageExt[]> {
    const letters = []
    for await (const letter of admin.messages.deadLetters('g')) letters.push(letter)
    return letters
  }

  const stored = async (topic: string): Promise<number> =>
    Number((await setup.raw(30, { topic, queueId: 0 })).extFields?.['offset'])

  return {
    ...setup,
    member,
    deadLetters,
    stored,
    /** The first letter of a text is its tag. */
    send: (...texts: string[]) => producer.send(texts.map(body => ({ topic: 'T', tags: body[0]!, body }))),
    firstDeadLetter: () => until('there is a dead letter', async () => (await deadLetters())[0]),
    async [Symbol.asyncDispose]() {
      await Promise.all(consumers.map(consumer => consumer.shutdown()))
      await setup[Symbol.asyncDispose]()
    }
  }
}

async function loop(consumer: LitePullConsumer, receive: (message: MessageExt) => Promise<unknown>): Promise<void> {
  for await (const message of consumer.messages()) await receive(message)
}

it('a member that changes its filter gets what the new one wants from its queue, and not as a copy', async () => {
  await using group = await setUpGroup()
  const member = await group.member('a', { owns: ['T', RETRIES], kind: 'lite' })
  await group.send('a1')
  await member.gets('a1')
  member.changeFilter('a || b')
  await until('the broker has the new filter', async () => {
    const { subscriptions } = (await group.admin.groups.members('g'))!
    return subscriptions.some(({ subString }) => subString === 'a || b')
  })
  // The first of them wakes the pull that is still held with the old filter.
  await group.send('a2', 'b1')
  await member.gets('b1')
  assert.deepEqual([member.texts(), await group.stored(RETRIES)], [['a1', 'a2', 'b1'], 0])
})

describe('a message that only another member wants', { concurrency: true }, () => {
  for (const kind of ['concurrent', 'lite'] as const) {
    it(`reaches that member without using an attempt, also if a pull was held before it joined: ${kind}`, async () => {
      await using group = await setUpGroup()
      const older = await group.member('a', { owns: ['T'], kind })
      await group.send('a1')
      await older.gets('a1')
      const newer = await group.member('a || b', { owns: [RETRIES], kind })
      await group.send('b1', 'x1')
      await newer.gets('b1')
      await group.send('b2', 'a2')
      await Promise.all([older.gets('a2'), newer.gets('b2')])
      assert.deepEqual(older.texts(), ['a1', 'a2'])
      assert.deepEqual(
        newer.received.map(({ topic, body, reconsumeTimes }) => `${topic} ${body} ${reconsumeTimes}`),
        ['T b1 0', 'T b2 0']
      )
    })
  }

  it('is a retry of a topic that the owner of the retry queue lacks, and waits for a member with that topic', async () => {
    await using group = await setUpGroup()
    await group.admin.apply({ topics: { Other: { queues: 1 } } })
    const { brokerName } = (await group.admin.brokers.list())[0]!
    const allocate = () => [new MessageQueue(RETRIES, brokerName, 0)]
    await using older = new PushConsumer({
      namesrvAddr: group.server.nameServerAddress,
      consumerGroup: 'g',
      allocateMessageQueueStrategy: { name: 'chosen', allocate },
      onError: allow(DIFFERENT_SUBSCRIPTIONS)
    })
    older.subscribe('Other', '*', () => undefined)
    await older.start()
    await group.member('a', { owns: ['T'], handler: () => Promise.reject(new Error('once')) })
    await group.send('a1')
    await until('it was deferred', async () => (await group.stored(RETRIES)) >= 2)
    await older.shutdown()
    const successor = await group.member('a', { owns: [RETRIES] })
    await successor.gets('a1')
    assert.equal(successor.received[0]!.reconsumeTimes, 1)
  })

  it('reaches an older member if the newer one has dropped its tag, which doctor does not call a loss', async () => {
    await using group = await setUpGroup()
    const older = await group.member('a || b', { owns: [RETRIES] })
    const newer = await group.member('a', { owns: ['T'] })
    await group.send('b1', 'a1')
    await Promise.all([older.gets('b1'), newer.gets('a1')])
    const findings = await examineGroup(group.admin, 'g', 'T', 0)
    assert.match(findings.map(({ what }) => what).join(), /have different filters, so some messages are delayed/)
  })

  it('waits for a member that wants it to own the retry queue, among three filters', async () => {
    await using group = await setUpGroup()
    const first = await group.member('a', { owns: ['T'] })
    const second = await group.member('b', { owns: [RETRIES] })
    await group.member('c', { owns: [] })
    await group.send('c1', 'b1', 'a1')
    await Promise.all([first.gets('a1'), second.gets('b1')])
    await until('it was deferred again', async () => (await group.stored(RETRIES)) >= 3)
    await second.leave()
    const successor = await group.member('c', { owns: [RETRIES] })
    await successor.gets('c1')
    assert.deepEqual([first.texts(), second.texts(), await group.deadLetters()], [['a1'], ['b1'], []])
  })

  it('is not duplicated when its queue is read again from before it', async () => {
    await using group = await setUpGroup()
    const newer = await group.member('a || b', { owns: [RETRIES] })
    await using older = new LitePullConsumer({
      ...FROM_FIRST,
      namesrvAddr: group.server.nameServerAddress,
      consumerGroup: 'g',
      autoCommit: false,
      allocateMessageQueueStrategy: { name: 'all', allocate: (_g, _id, all) => all.filter(mq => mq.topic === 'T') }
    })
    older.subscribe('T', 'a')
    await older.start()
    await group.send('a1', 'b1', 'a2')
    await newer.gets('b1')
    await older.shutdown()
    const successor = await group.member('a || b', { owns: ['T'] })
    await successor.gets('a2')
    assert.deepEqual(successor.texts().toSorted(), ['a1', 'a2'])
  })

  it('becomes a dead letter after a rollback, and can be replayed', async () => {
    await using group = await setUpGroup()
    const older = await group.member('a', { owns: ['T', RETRIES] })
    const newer = await group.member('a || b', { owns: [] })
    await group.send('b1', 'a1')
    await older.gets('a1')
    await newer.leave()
    assert.match((await group.firstDeadLetter()).failure!.message, /members that wanted this message have left/)
    await older.leave()
    const again = await group.member('a || b', { owns: ['T', RETRIES] })
    await group.admin.messages.replay('g', { onlyGroup: true })
    await again.gets('b1')
    assert.deepEqual(older.texts(), ['a1'])
  })

  it('becomes a dead letter if no member that wants it ever owns the retry queue', async () => {
    await using group = await setUpGroup({ config: { messageDelayLevel: '0s' } })
    const older = await group.member('a', { owns: ['T', RETRIES] })
    await group.member('a || b', { owns: [] })
    await group.send('b1')
    assert.match((await group.firstDeadLetter()).failure!.message, /owned the retry queue in time/)
    assert.deepEqual([await group.stored(RETRIES), older.texts()], [18, []])
  })

  it('is kept from the owner of the retry queue when it has failed', async () => {
    await using group = await setUpGroup()
    const older = await group.member('a', { owns: [RETRIES] })
    const newer = await group.member('a || b', { owns: ['T'], handler: () => 'RECONSUME_LATER' })
    await group.send('b1')
    await until('its retry was deferred', async () => (await group.stored(RETRIES)) >= 2)
    await older.leave()
    const successor = await group.member('a || b', { owns: [RETRIES] })
    await successor.gets('b1')
    assert.deepEqual([older.texts(), newer.texts(), successor.received[0]!.reconsumeTimes], [[], ['b1'], 1])
  })

  it('is kept after a restart of the broker, before that member is back', async () => {
    using directory = new TemporaryDirectory()
    const dataDir = directory.path
    {
      await using group = await setUpGroup({ dataDir, ...(await freePorts()) })
      await group.member('a || b', { owns: [] })
      await group.member('a', { owns: [] })
      const file = join(dataDir, 'config/currentFilters.json')
      await until('it is saved', () => existsSync(file) && readFileSync(file, 'utf8').includes('a || b'))
      await group.server.shutdown()
    }
    await using group = await setUpGroup({ dataDir })
    const newer = await group.member('a', { owns: ['T'] })
    await group.send('b1', 'a1')
    await newer.gets('a1')
    const older = await group.member('a || b', { owns: [RETRIES] })
    await older.gets('b1')
  })
})

describe('an orderly queue', { concurrency: true }, () => {
  it('waits at a message for the member with the newest filter, and keeps its order', async () => {
    await using group = await setUpGroup()
    const older = await group.member('a', { owns: ['T'], kind: 'orderly' })
    await group.member('a || b', { owns: [RETRIES], kind: 'orderly' })
    await group.send('a1', 'b1', 'a2')
    await until('the first is committed', async () => (await group.lagOf('g')) === 2)
    await older.leave()
    const successor = await group.member('a || b', { owns: ['T'], kind: 'orderly' })
    await successor.gets('a2')
    assert.deepEqual([older.texts(), successor.texts()], [['a1'], ['b1', 'a2']])
  })

  it('keeps its order when a pull is still held for the member that has released it', async () => {
    await using group = await setUpGroup()
    const owns = ['T']
    const older = await group.member('a', { owns, kind: 'orderly' })
    await group.send('a1')
    await older.gets('a1')
    owns.pop()
    await group.member('a || b', { owns: [], kind: 'orderly' })
    await until('it is released', async () => (await older.queueCount()) === 0 && (await group.lagOf('g')) === 0)
    await group.send('b1', 'a2')
    const successor = await group.member('a || b', { owns: ['T'], kind: 'orderly' })
    await successor.gets('a2')
    assert.deepEqual(successor.texts(), ['b1', 'a2'])
  })

  it('waits for two minutes and only once, and then makes such messages dead letters', async () => {
    await using group = await setUpGroup({ clock: 'virtual' })
    const older = await group.member('a', { owns: ['T'], kind: 'orderly' })
    await group.member('a || b', { owns: [], kind: 'orderly' })
    await group.send('a1', 'b1', 'a2')
    await older.gets('a1')
    group.server.clock.advance('121s')
    await older.gets('a2')
    await group.send('b2', 'a3')
    await older.gets('a3')
    // No response waits for the route of the topic that the first letter has created.
    await group.firstDeadLetter()
    assert.deepEqual(
      (await group.deadLetters()).map(({ body }) => `${body}`),
      ['b1', 'b2']
    )
  })

  it('does not wait for a member with an older filter', async () => {
    await using group = await setUpGroup()
    await group.member('a || b', { owns: [], kind: 'orderly' })
    const newer = await group.member('a', { owns: ['T'], kind: 'orderly' })
    await group.send('b1', 'a1')
    await newer.gets('a1')
    assert.equal(`${(await group.firstDeadLetter()).body}`, 'b1')
  })
})
