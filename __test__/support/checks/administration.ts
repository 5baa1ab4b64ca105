/** What an admin client sees and changes, the same at Apache's servers and at ours. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import {
  Admin,
  BrokerError,
  InvalidArgumentError,
  MessageQueue,
  Producer,
  PushConsumer,
  RouteError
} from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../background-errors.js'
import { until } from '../until.js'

/** A cluster of one broker. Asked for when the tests run. */
export interface Cluster {
  readonly nameServer: string
  /** The release that its broker reports, as in `common/MQVersion.java`. */
  readonly version: string
}

const GROUP = 'AdminGroup'
const ORDERS = 'AdminOrders'
const MESSAGES = 6

async function listOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}

/** Defines the tests. `ask` is called when they start. */
export function describeAdministration(name: string, ask: () => Cluster): void {
  describe(name, () => {
    let admin: Admin
    let producer: Producer
    let consumer: PushConsumer | undefined
    let broker: string
    let refused: string | undefined
    const received: string[] = []

    before(async () => {
      const namesrvAddr = ask().nameServer
      admin = new Admin({ namesrvAddr })
      producer = new Producer({ namesrvAddr, producerGroup: 'AdminProducers' })
      await Promise.all([admin.start(), producer.start()])
      broker = (await admin.brokers.list())[0]!.brokerName
      await admin.topics.create(ORDERS, { readQueueNums: 2, writeQueueNums: 2 })
      await admin.groups.create(GROUP, { retryMaxTimes: 1 })
      for (let i = 0; i < MESSAGES; i++) {
        await producer.send({
          topic: ORDERS,
          body: `order ${i}`,
          keys: `key-${i}`,
          tags: 'new',
          properties: { i: String(i) }
        })
      }
    })

    /** A member of the group, which has given up a message when it is refused once. */
    async function join(): Promise<PushConsumer> {
      const member = new PushConsumer({
        namesrvAddr: ask().nameServer,
        consumerGroup: GROUP,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        maxReconsumeTimes: 0,
        onError: allow(LISTENER_FAILURE)
      })
      member.subscribe(ORDERS, 'new || old')
      member.registerMessageListener(([message]) => {
        const body = message!.body.toString()
        if (body === refused) throw new Error('refused')
        received.push(`${message!.topic}: ${body}`)
      })
      await member.start()
      return member
    }

    after(() => Promise.all([consumer?.shutdown(), producer.shutdown(), admin.shutdown()]))

    const received1 = (body: string) => received.filter(each => each === `${ORDERS}: ${body}`).length

    it('lists topics of users, and on demand all', async () => {
      assert.deepEqual(await admin.topics.list(), [ORDERS])
      const all = await admin.topics.list({ all: true })
      assert.ok(all.includes('TBW102') && all.includes(broker), all.join())
      assert.deepEqual(await admin.topics.list({ cluster: 'DefaultCluster' }), [ORDERS])
    })

    it('creates a topic once, changes what is named, and deletes it', async () => {
      const topic = 'AdminOther'
      await admin.topics.create(topic, { readQueueNums: 3, writeQueueNums: 3, attributes: { 'message.type': 'FIFO' } })
      await assert.rejects(admin.topics.create(topic), /already has a topic AdminOther; use update\(\)/)
      await admin.topics.update(topic, { perm: 4 })
      const { readQueueNums, perm, attributes } = await admin.topics.config(topic, broker)
      assert.deepEqual([readQueueNums, perm, attributes['message.type']], [3, 4, 'FIFO'])
      await admin.topics.delete(topic)
      assert.deepEqual(await admin.topics.list(), [ORDERS])
      await assert.rejects(admin.topics.stats(topic), RouteError)
      await assert.rejects(admin.topics.config(topic, broker), (error: BrokerError) => error.responseCode === 17)
    })

    it('refuses settings that are none, before it asks anybody', async () => {
      const wrong: [Promise<unknown>, RegExp][] = [
        [admin.topics.create('a b'), /illegal characters/],
        [admin.topics.create('TBW102'), /system topic/],
        [
          admin.topics.create('New', { readQueueNums: 0 }),
          /readQueueNums must be a whole number from 1 to 65535, not 0/
        ],
        [admin.topics.create('New', { perm: 9 }), /perm must be 6/],
        [
          admin.topics.create('New', { queues: 4 } as object),
          /unknown topic setting queues; valid settings are readQueueNums/
        ],
        [admin.groups.create('New', { retryMaxTimes: 'no' } as object), /retryMaxTimes must be a whole number/],
        [admin.groups.lag(''), /blank/],
        [admin.offsets.reset(GROUP, ORDERS, new Date('no')), /target other than 'begin' and 'end' must be a Date/]
      ]
      for (const [call, message] of wrong) {
        await assert.rejects(
          call,
          (error: Error) => error instanceof InvalidArgumentError && message.test(error.message)
        )
      }
    })

    it('keeps the settings of a group that an update does not name', async () => {
      await admin.groups.update(GROUP, { consumeTimeoutMinute: 5 })
      const config = await admin.groups.config(GROUP, broker)
      assert.deepEqual([config?.retryMaxTimes, config?.consumeTimeoutMinute], [1, 5])
      assert.equal(await admin.groups.config('NeverSeen', broker), undefined)
      await assert.rejects(admin.groups.update('NeverSeen', { retryMaxTimes: 2 }), /has no group NeverSeen/)
      assert.deepEqual(await admin.groups.list(), [GROUP])
      assert.ok((await admin.groups.list({ all: true })).includes('TOOLS_CONSUMER'))
    })

    it('reads messages without a group, and finds them', async () => {
      const messages = await listOf(admin.messages.read(ORDERS))
      assert.deepEqual(
        messages.map(message => message.body.toString()).sort(),
        Array.from({ length: MESSAGES }, (_, i) => `order ${i}`)
      )
      const [first] = messages
      assert.equal((await admin.messages.find(ORDERS, first!.msgId))?.queueOffset.toString(), '0')
      assert.deepEqual(
        (await admin.messages.findByKey(ORDERS, 'key-3')).map(({ body }) => body.toString()),
        ['order 3']
      )
      const oldest = Math.min(...messages.map(({ storeTimestamp }) => storeTimestamp))
      assert.deepEqual(await listOf(admin.messages.read(ORDERS, { end: oldest })), [])
      assert.deepEqual(await admin.messages.track(first!), [])
    })

    it('tells how far a group is, and what became of a message in it', async () => {
      assert.equal(await admin.groups.members(GROUP), undefined)
      const atFirst = await admin.groups.lag(GROUP, { topic: ORDERS })
      assert.deepEqual([atFirst.lag.toNumber(), atFirst.queues.length], [MESSAGES, 2])
      consumer = await join()
      await until('all is consumed', () => received.length === MESSAGES)
      // Offsets are stored at the latest when a member leaves.
      await consumer.shutdown()
      const { lag } = await admin.groups.lag(GROUP, { topic: ORDERS })
      assert.equal(lag.toNumber(), 0)
      consumer = await join()
      const members = await admin.groups.members(GROUP)
      assert.deepEqual(
        members?.connections.map(({ clientId }) => clientId),
        [consumer.clientId]
      )
      assert.equal(members?.subscriptions.find(({ topic }) => topic === ORDERS)?.subString, 'new || old')
      assert.deepEqual(await admin.topics.groups(ORDERS), [GROUP])
      const message = await admin.messages.findByKey(ORDERS, 'key-1')
      assert.deepEqual(await admin.messages.track(message[0]!), [{ group: GROUP, trackType: 'CONSUMED' }])
      await until('the member has its queues', async () => {
        const { queues } = await admin.clients.consumer(GROUP, consumer!.clientId!)
        return queues.filter(({ queue }) => queue.topic === ORDERS).length === 2
      })
      const places = await admin.offsets.ofMembers(GROUP, ORDERS)
      assert.equal(
        places.reduce((sum, { offset }) => sum + offset.toNumber(), 0),
        MESSAGES
      )
    })

    it('has a message consumed once more, and sends copies', async () => {
      const [message] = await admin.messages.findByKey(ORDERS, 'key-2')
      const result = await admin.messages.consumeDirectly(message!, GROUP, consumer!.clientId!)
      assert.equal(result.consumeResult, 'CR_SUCCESS')
      assert.equal(received1('order 2'), 2)
      const id = await admin.messages.resend(message!)
      await until('the copy arrives', () => received1('order 2') === 3)
      const copy = await until('the copy is indexed', () => admin.messages.find(ORDERS, id))
      assert.deepEqual([copy.keys, copy.tags, copy.getProperty('i')], ['key-2', 'new', '2'])
    })

    it('sends dead letters back to their topic, each once', async () => {
      refused = 'bad order'
      await producer.send({ topic: ORDERS, body: refused, tags: 'new' })
      await until('it is a dead letter', async () => (await admin.messages.countDeadLetters(GROUP)) === 1)
      refused = undefined
      assert.equal(await admin.messages.replay(GROUP, { onlyGroup: false }), 1)
      await until('it is consumed', () => received1('bad order') === 1)
      assert.equal(await admin.messages.replay(GROUP), 0)
      assert.equal((await listOf(admin.messages.deadLetters(GROUP, { all: true }))).length, 1)
      // To the group alone: the topic gets nothing.
      const { queues } = await admin.topics.stats(ORDERS)
      assert.equal(await admin.messages.replay(GROUP, { all: true }), 1)
      await until('it is consumed again', () => received1('bad order') === 2)
      assert.deepEqual((await admin.topics.stats(ORDERS)).queues, queues)
      assert.equal(await admin.messages.countDeadLetters('NeverSeen'), 0)
    })

    it('moves the offsets of a group that is not connected', async () => {
      await consumer!.shutdown()
      const [{ maxOffset } = { maxOffset: undefined }] = (await admin.topics.stats(ORDERS)).queues
      const lagOf = async () =>
        (await admin.groups.lag(GROUP, { topic: ORDERS })).queues.map(({ lag }) => lag.toNumber())
      await admin.offsets.reset(GROUP, ORDERS, 'begin')
      assert.equal((await lagOf())[0], maxOffset?.toNumber())
      await admin.offsets.reset(GROUP, ORDERS, 'end')
      assert.deepEqual(await lagOf(), [0, 0])
      const queue = new MessageQueue(ORDERS, broker, 0)
      await admin.offsets.set(GROUP, queue, maxOffset!.sub(1))
      assert.deepEqual(await lagOf(), [1, 0])
      await assert.rejects(admin.offsets.set(GROUP, queue, maxOffset!.add(1)), /has offsets 0 to/)
      assert.deepEqual(await lagOf(), [1, 0])
    })

    it('tells of a broker: numbers, settings, counters', async () => {
      const runtime = await admin.brokers.runtime(broker)
      assert.equal(runtime['brokerVersionDesc'], ask().version)
      assert.equal((await admin.brokers.config(broker))['brokerName'], broker)
      const counted = await admin.brokers.stats(broker, 'TOPIC_PUT_NUMS', ORDERS)
      assert.ok(counted.minute.sum.gte(0))
      const lags = await admin.brokers.groupLags(broker)
      assert.ok(lags.some(({ group }) => group === GROUP))
      await assert.rejects(
        admin.brokers.runtime('nobody'),
        /no master of a broker "nobody" is registered; registered brokers/
      )
    })

    it('counts messages that wait for their time', async () => {
      await producer.send({ topic: ORDERS, body: 'next hour', delayMs: 3_600_000 })
      const waiting = await until('it waits', async () => {
        return (await admin.brokers.timers(broker)).find(({ topic, count }) => topic === ORDERS && count > 0)
      })
      assert.equal(waiting.count, 1)
    })

    it('has name servers keep producers away from a broker', async () => {
      assert.ok((await admin.brokers.setWritable(broker, false)) > 0)
      assert.equal((await admin.topics.route(ORDERS)).queueDatas[0]?.perm, 4)
      await admin.brokers.setWritable(broker, true)
      assert.equal((await admin.topics.route(ORDERS)).queueDatas[0]?.perm, 6)
    })

    it('deletes a group with its offsets and topics', async () => {
      await admin.groups.delete(GROUP, { offsets: true })
      await assert.rejects(admin.groups.delete(GROUP), /has no group AdminGroup/)
      assert.deepEqual(await admin.groups.list(), [])
      const topics = await admin.topics.list({ all: true })
      assert.deepEqual(
        topics.filter(topic => topic.includes(GROUP)),
        []
      )
    })
  })
}

/** What fewer need. */
export function describeRareAdministration(name: string, ask: () => Cluster): void {
  describe(name, () => {
    const topic = 'RareOrders'
    const group = 'RareGroup'
    let admin: Admin
    let producer: Producer
    let consumer: PushConsumer
    let broker: string

    before(async () => {
      const namesrvAddr = ask().nameServer
      admin = new Admin({ namesrvAddr })
      producer = new Producer({ namesrvAddr, producerGroup: 'RareProducers' })
      consumer = new PushConsumer({
        namesrvAddr,
        consumerGroup: group,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
      })
      await Promise.all([admin.start(), producer.start()])
      broker = (await admin.brokers.list())[0]!.brokerName
      await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
      for (const body of ['one', 'two']) await producer.send({ topic, body, tags: 'a' })
      let received = 0
      consumer.subscribe(topic, 'a')
      consumer.registerMessageListener(() => void received++)
      await consumer.start()
      await until('all is consumed', () => received === 2)
      await consumer.shutdown()
    })

    after(() => Promise.all([consumer.shutdown(), producer.shutdown(), admin.shutdown()]))

    it('clones offsets, and tells topics and waits of a group', async () => {
      assert.ok((await admin.groups.topics(group)).includes(topic))
      await admin.groups.create('RareCopy')
      await admin.offsets.clone(group, 'RareCopy', topic, { offline: true })
      assert.equal((await admin.groups.lag('RareCopy', { topic })).lag.toNumber(), 0)
      await assert.rejects(
        admin.offsets.clone('NeverSeen', 'RareCopy', topic, { offline: true }),
        /group NeverSeen has no offsets in topic/
      )
      const [span] = await admin.groups.timeSpans(group, topic)
      assert.equal(span?.consumeTimeStamp, span?.maxTimeStamp)
      const [fresh] = await admin.groups.timeSpans('NeverSeen', topic)
      assert.ok(fresh!.delayTime > 0 && fresh!.delayTime < 60_000, String(fresh!.delayTime))
    })

    it('forbids a group a topic, and allows it again', async () => {
      assert.equal(await admin.groups.readable(group, topic), true)
      assert.equal(await admin.groups.readable(group, topic, false), false)
      assert.equal(await admin.groups.readable(group, topic), false)
      assert.equal(await admin.groups.readable(group, topic, true), true)
      await admin.groups.setConsumeMode(group, topic, 'PULL')
    })

    it('shows entries of a consume queue, and producers', async () => {
      const entries = await admin.topics.queueEntries(new MessageQueue(topic, broker, 0), { from: 1 })
      assert.deepEqual(
        entries.map(({ tagsCode }) => tagsCode),
        ['97']
      )
      const all = await admin.clients.allProducers(broker)
      const [own] = await admin.clients.producers('RareProducers', topic)
      assert.ok(all.some(({ clientId, group: of }) => of === 'RareProducers' && clientId === own!.clientId))
    })

    it('changes settings of broker and name server while they run', async () => {
      await admin.brokers.updateConfig(broker, { fileReservedTime: '71' })
      assert.equal((await admin.brokers.config(broker))['fileReservedTime'], '71')
      await assert.rejects(admin.brokers.updateConfig(broker, { brokerName: 'a\nb=c' }), /single-line/)
      await assert.rejects(
        admin.brokers.updateConfig(broker, { fileReservdTime: '71' }),
        /has no setting fileReservdTime; did you mean fileReservedTime\?/
      )
      await assert.rejects(admin.brokers.updateConfig(broker, { fileReservedTime: 'long' }), /fileReservedTime=/)
      const [address] = admin.nameServers.addresses
      assert.ok((await admin.nameServers.config()).get(address!)?.['listenPort'] !== undefined)
      assert.equal((await admin.brokers.haStatus(broker)).master, true)
    })

    it('keeps values at name servers, and the order of topics among them', async () => {
      assert.equal(await admin.nameServers.value('RareSpace', 'a'), undefined)
      await admin.nameServers.setValue('RareSpace', 'a', 'b')
      assert.equal(await admin.nameServers.value('RareSpace', 'a'), 'b')
      assert.deepEqual(await admin.nameServers.values('RareSpace'), { a: 'b' })
      await admin.nameServers.deleteValue('RareSpace', 'a')
      assert.deepEqual(await admin.nameServers.values('RareSpace'), {})
      await admin.topics.create('RareOrder', { order: true, writeQueueNums: 4 })
      assert.equal(await admin.nameServers.value('ORDER_TOPIC_CONFIG', 'RareOrder'), `${broker}:4`)
      await admin.topics.delete('RareOrder')
      assert.equal(await admin.nameServers.value('ORDER_TOPIC_CONFIG', 'RareOrder'), undefined)
    })
  })
}
