/** Every method of `Admin`, while one of two plain masters is stopped or frozen. A new method needs a row here. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type MessageExt, MessageQueue, NonRetryableError } from '../../../ts/index.js'
import { LISTENER_FAILURE, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, startAdmin, startProducer } from '../../support/clients/clients.js'
import { type PlainMasters, startPlainMasters } from '../../support/servers/plain-masters.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(LISTENER_FAILURE, OUTAGE)

type Calls = Record<string, (admin: Admin) => Promise<unknown>>

const credentials = keyOf('root')
const EAST = new MessageQueue('Orders', 'east', 0)
const WEST = new MessageQueue('Orders', 'west', 0)
const POLICY = { resource: 'Topic:Orders', actions: ['Pub'], decision: 'Allow' } as const
const SCHEDULE = { everyMs: 3_600_000, message: { topic: 'Orders', body: 'tick' } }
let onWest: MessageExt
let letterOnWest: MessageExt

/** These need every master. */
const OF_ALL: Calls = {
  apply: admin => admin.apply({ topics: { Applied: { queues: 1 } } }),
  describe: admin => admin.describe(),
  'topics.route': async admin => {
    const { absent } = await admin.topics.route('Orders')
    if (absent !== undefined) throw new Error(`it says that it lacks ${absent.map(each => each.queues.brokerName)}`)
  },
  'topics.wholeRoute': admin => admin.topics.wholeRoute('Orders'),
  'topics.list': admin => admin.topics.list(),
  'topics.stats': admin => admin.topics.stats('Orders'),
  'topics.storage': admin => admin.topics.storage('Orders'),
  'topics.create': admin => admin.topics.create('Created'),
  'topics.update': admin => admin.topics.update('Orders', { retentionMs: 3_600_000 }),
  'topics.previewRetention': admin => admin.topics.previewRetention('Orders', 1_000),
  'topics.putStatic': admin => admin.topics.putStatic('Static', 4),
  'topics.delete': admin => admin.topics.delete('Orders'),
  'topics.purge': admin => admin.topics.purge('Orders', { before: Date.now() }),
  'topics.groups': admin => admin.topics.groups('Orders'),
  'liteTopics.list': admin => admin.liteTopics.list('Chats'),
  'liteTopics.get': admin => admin.liteTopics.get('Chats', 'room'),
  'groups.list': admin => admin.groups.list(),
  'groups.create': admin => admin.groups.create('created'),
  'groups.update': admin => admin.groups.update('billing', { retryMaxTimes: 3 }),
  'groups.delete': admin => admin.groups.delete('billing'),
  'groups.lag': admin => admin.groups.lag('billing'),
  'groups.delayedRetries': admin => admin.groups.delayedRetries('billing'),
  'groups.blocking': admin => admin.groups.blocking('billing'),
  'groups.topics': admin => admin.groups.topics('billing'),
  'groups.timeSpans': admin => admin.groups.timeSpans('billing', 'Orders'),
  'groups.readable': admin => admin.groups.readable('billing', 'Orders', true),
  'groups.setConsumeMode': admin => admin.groups.setConsumeMode('billing', 'Orders', 'PULL'),
  'offsets.reset': admin => admin.offsets.reset('billing', 'Orders', 'begin'),
  'offsets.previewReset': admin => admin.offsets.previewReset('billing', 'Orders', 'begin'),
  'offsets.resetEffect': admin => admin.offsets.resetEffect('billing', 'Orders', 'end'),
  'messages.giveUp': admin => admin.messages.giveUp(onWest, 'billing'),
  'offsets.clone': admin => admin.offsets.clone('billing', 'copy', 'Orders'),
  'messages.find': admin => admin.messages.find('Orders', onWest.msgId),
  'messages.findByKey': admin => admin.messages.findByKey('Orders', 'order'),
  'messages.readByKey': admin => Array.fromAsync(admin.messages.readByKey('Orders', 'order')),
  'messages.read': admin => Array.fromAsync(admin.messages.read('Orders')),
  'messages.status': admin => admin.messages.status('Orders', { key: 'order' }),
  'messages.track': admin => admin.messages.track(onWest),
  'messages.deadLetters': admin => Array.fromAsync(admin.messages.deadLetters('billing')),
  'messages.countDeadLetters': admin => admin.messages.countDeadLetters('billing'),
  'messages.deadLetterReasons': admin => admin.messages.deadLetterReasons('billing'),
  'messages.discardDeadLetters': admin => admin.messages.discardDeadLetters('billing', { before: Date.now() }),
  'messages.replay': admin => admin.messages.replay('billing'),
  'messages.resumeCheck': admin => admin.messages.resumeCheck('Orders', onWest.msgId),
  'schedules.set': admin => admin.schedules.set('new', SCHEDULE),
  'schedules.get': admin => admin.schedules.get('unknown'),
  'schedules.list': admin => admin.schedules.list(),
  'schedules.pause': admin => admin.schedules.pause('unknown'),
  'schedules.resume': admin => admin.schedules.resume('unknown'),
  'schedules.delete': admin => admin.schedules.delete('unknown'),
  'brokers.cleanExpiredConsumeQueues': admin => admin.brokers.cleanExpiredConsumeQueues(),
  'brokers.cleanUnusedTopics': admin => admin.brokers.cleanUnusedTopics(),
  'brokers.deleteExpiredCommitLogs': admin => admin.brokers.deleteExpiredCommitLogs(),
  'access.createUser': admin => admin.access.createUser(`new-${crypto.randomUUID()}`, { password: 'a long secret' }),
  'access.updateUser': admin => admin.access.updateUser('shop', { userStatus: 'enable' }),
  'access.deleteUser': admin => admin.access.deleteUser('leaver'),
  'access.allow': admin => admin.access.allow('User:shop', [POLICY]),
  'access.revoke': admin => admin.access.revoke('User:shop'),
  'access.users': admin => admin.access.users(),
  'access.hasPassword': admin => admin.access.hasPassword('shop', 'a long secret'),
  'access.rules': admin => admin.access.rules(),
  'quotas.set': admin => admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: 10 }),
  'quotas.delete': admin => admin.quotas.delete({ user: 'leaver' }),
  'quotas.list': admin => admin.quotas.list(),
  'quotas.usage': admin => admin.quotas.usage(),
  'cluster.updateSettings': admin => admin.cluster.updateSettings({ transactionCheckMax: '9' }),
  'cluster.settings': admin => admin.cluster.settings()
}

/** These are about one broker, which here is west. */
const OF_WEST: Calls = {
  'topics.config': admin => admin.topics.config('Orders', 'west'),
  'topics.configs': admin => Array.fromAsync(admin.topics.configs('west')),
  'topics.queueEntries': admin => admin.topics.queueEntries(WEST),
  'liteTopics.readRange': admin =>
    Array.fromAsync(
      admin.liteTopics.readRange('Chats', { name: 'room', brokerName: 'west', minOffset: 0, maxOffset: 1 })
    ),
  'groups.configs': admin => Array.fromAsync(admin.groups.configs('west')),
  'groups.config': admin => admin.groups.config('billing', 'west'),
  'offsets.max': admin => admin.offsets.max(WEST),
  'offsets.min': admin => admin.offsets.min(WEST),
  'offsets.search': admin => admin.offsets.search(WEST, 0),
  'offsets.earliestStoreTime': admin => admin.offsets.earliestStoreTime(WEST),
  'offsets.set': admin => admin.offsets.set('other', WEST, 0),
  'messages.readRange': admin => Array.fromAsync(admin.messages.readRange(WEST, 0, 1)),
  'messages.consumeDirectly': admin => admin.messages.consumeDirectly(onWest, 'billing', 'client'),
  'messages.nextTimers': admin => admin.messages.nextTimers('west'),
  'brokers.runtime': admin => admin.brokers.runtime('west'),
  'brokers.config': admin => admin.brokers.config('west'),
  'brokers.configSources': admin => admin.brokers.configSources('west'),
  'brokers.updateConfig': admin => admin.brokers.updateConfig('west', { transactionCheckMax: '8' }),
  'brokers.stats': admin => admin.brokers.stats('west', 'TOPIC_PUT_NUMS', 'Orders'),
  'brokers.groupLags': admin => admin.brokers.groupLags('west'),
  'brokers.timers': admin => admin.brokers.timers('west'),
  'brokers.haStatus': admin => admin.brokers.haStatus('west'),
  'clients.allProducers': admin => admin.clients.allProducers('west')
}

/**
 * Their result is whole without west: it has no clients, follows no other broker's users, and any broker takes a
 * message.
 */
const OF_ANY: Calls = {
  'groups.members': admin => admin.groups.members('watching'),
  'groups.subscription': admin => admin.groups.subscription('watching', 'Live'),
  'offsets.ofMembers': admin => admin.offsets.ofMembers('watching', 'Live'),
  'clients.consumer': async admin =>
    admin.clients.consumer('watching', (await admin.groups.members('watching'))!.connections[0]!.clientId),
  'clients.producers': admin => admin.clients.producers('producers', 'Live'),
  'messages.publish': admin => admin.messages.publish({ topic: 'OnlyEast', body: 'x' }),
  'messages.resend': admin => admin.messages.resend(onWest, { topic: 'OnlyEast' }),
  'access.outdatedBrokers': admin => admin.access.outdatedBrokers(),
  'cluster.differences': admin => admin.cluster.differences(),
  'messages.replayOne': admin => admin.messages.replayOne(letterOnWest, 'billing'),
  'brokers.list': admin => admin.brokers.list(),
  'brokers.absent': admin => admin.brokers.absent()
}

const OF_EVERY_CLIENT = new Set(['groups.members', 'clients.consumer', 'clients.producers'])
const CALLS = { ...OF_ALL, ...OF_WEST, ...OF_ANY }

/** These ask name servers or controllers, or the node, set or message that the caller has named. */
const OTHERS =
  /^(?:nameServers|replicas|peers)\.|^brokers\.(?:setWritable|retire)$|^messages\.recall$|^cluster\.choose$/
const LIFE_CYCLE = new Set(['requests', 'state', 'status', 'start', 'shutdown'])

const listener = () => Promise.reject(new NonRetryableError('no template'))

function methodsOf(owner: object): string[] {
  return Object.getOwnPropertyNames(Object.getPrototypeOf(owner)).filter(name => name !== 'constructor')
}

it('every method has a row', () => {
  const admin = new Admin({ namesrvAddr: '127.0.0.1:1' })
  const methods = [
    ...methodsOf(admin).filter(name => !LIFE_CYCLE.has(name)),
    ...Object.entries(admin).flatMap(([part, owner]) => methodsOf(owner).map(name => `${part}.${name}`))
  ]
  const rows = Object.keys(CALLS)
  assert.deepEqual(rows.sort(), methods.filter(name => !OTHERS.test(name)).sort())
})

describe('with one of two masters away', () => {
  const owned = new AsyncDisposableStack()
  let masters: PlainMasters
  after(() => owned.disposeAsync())

  before(async () => {
    masters = owned.use(await startPlainMasters(credentials))
    const { admin } = masters
    await admin.apply({ topics: { Orders: { queues: 1 }, Live: { queues: 1 } } })
    await admin.topics.create('Chats', { attributes: { 'message.type': 'LITE' } })
    await admin.topics.create('OnlyEast', {}, { brokers: ['east'] })
    for (const user of ['shop', 'leaver']) await admin.access.createUser(user, { password: 'a long secret' })
    const producer = owned.use(await startProducer(masters, { credentials }))
    for (const queue of [EAST, WEST]) await producer.send({ topic: 'Orders', keys: 'order', body: 'paid' }, queue)
    onWest = (await Array.fromAsync(admin.messages.read(WEST)))[0]!
    {
      await using _ = await TestConsumer.start(masters, {
        topic: 'Orders',
        consumerGroup: 'billing',
        credentials,
        listener
      })
      await until('both are dead letters', async () => (await admin.messages.countDeadLetters('billing')) === 2)
    }
    letterOnWest = (await Array.fromAsync(admin.messages.deadLetters('billing'))).at(-1)!
    owned.use(await TestConsumer.start(masters, { topic: 'Live', consumerGroup: 'watching', credentials }))
  })

  /** What a failed change must have left alone. Users, quotas and settings reach the brokers that run. */
  async function stateOfEast() {
    const { admin } = masters
    const topics = await Array.fromAsync(admin.topics.configs('east'))
    const groups = await Array.fromAsync(admin.groups.configs('east'))
    const { queues } = await admin.groups.lag('billing', { topic: 'Orders', brokers: ['east'] })
    const letters = new MessageQueue('%DLQ%billing', 'east', 0)
    const firsts = await Promise.all([EAST, letters].map(queue => admin.offsets.min(queue)))
    return { topics, groups, firsts, offsets: queues.map(each => [each.queue.key, each.lag.toNumber()]) }
  }

  /** The calls in `passing` that fail, and the others unless they fail and name west. */
  async function wrongOutcomes(passing: readonly string[], mqClientApiTimeout: number): Promise<string[]> {
    const outcomeOf = async ([name, call]: [string, Calls[string]]) => {
      // A new client has only the name server's word, like a command.
      await using admin = await startAdmin(masters, { mqClientApiTimeout, credentials })
      const failure = await call(admin).then(
        () => undefined,
        (error: Error) => error.message
      )
      const isRight = passing.includes(name) ? failure === undefined : /\bwest\b/.test(failure ?? '')
      return isRight ? [] : `${name}: ${failure ?? 'resolved'}`
    }
    return (await Promise.all(Object.entries(CALLS).map(outcomeOf))).flat()
  }

  it('a call that needs a stopped master names it, and changes nothing', async () => {
    const unchanged = await stateOfEast()
    await masters.stopWest()
    try {
      assert.deepEqual(await wrongOutcomes(Object.keys(OF_ANY), 10_000), [])
      assert.deepEqual(await stateOfEast(), unchanged)
    } finally {
      await masters.startWest()
    }
  })

  it('so does a call that needs a frozen master', { skip: process.platform === 'win32' }, async () => {
    const unchanged = await stateOfEast()
    // The name server still has its topics, and it may still have clients.
    const passing = [
      'topics.route',
      'topics.wholeRoute',
      'topics.list',
      ...Object.keys(OF_ANY).filter(name => !OF_EVERY_CLIENT.has(name))
    ]
    using _ = masters.freezeWest()
    assert.deepEqual(await wrongOutcomes(passing, 3_000), [])
    assert.deepEqual(await stateOfEast(), unchanged)
  })
})
