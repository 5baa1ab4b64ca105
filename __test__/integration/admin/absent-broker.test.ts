/** What an operator can do while one of two plain masters is absent, and afterwards. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, afterEach, before, describe, it } from 'node:test'
import { type Admin, MessageQueue, ResponseCode } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import '../../support/background-errors.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { type PlainMasters, startPlainMasters } from '../../support/servers/plain-masters.js'
import { keyOf } from '../../support/servers/secured-setup.js'

const credentials = keyOf('root')
const NAMES_WEST = { name: 'RouteError', message: /broker west is absent.*rocketmq-native retire west/ }
const DECLARATION = { topics: { Orders: { queues: 1 } }, groups: { billing: { topics: ['Orders'] } } }
const ON_EAST = { brokers: ['east'] }
const ON_WEST = { brokers: ['west'] }

let masters: PlainMasters
let admin: Admin

async function succeeds(...words: string[]) {
  const command = masters.cli(...words)
  assert.equal(await command.exited(), 0, command.stderr)
  return command
}

before(async () => {
  masters = await startPlainMasters(credentials)
  admin = masters.admin
  await admin.apply(DECLARATION)
  await admin.topics.create('OnlyEast', {}, ON_EAST)
  await admin.topics.create('OnlyWest', {}, ON_WEST)
  await using producer = await startProducer(masters, { credentials })
  for (const brokerName of ['east', 'west', 'west'])
    await producer.send({ topic: 'Orders', body: brokerName }, new MessageQueue('Orders', brokerName, 0))
})
after(() => masters[Symbol.asyncDispose]())

describe('while a master is absent', () => {
  before(() => masters.stopWest())
  after(() => masters.startWest())

  it('a topic that only it has is not said to be missing, and the other topics can be used', async () => {
    await assert.rejects(admin.topics.stats('OnlyWest'), NAMES_WEST)
    assert.equal((await admin.topics.stats('OnlyEast')).queues.length, 8)
    await assert.rejects(admin.topics.stats('Nowhere'), { reason: 'notFound' })
  })

  it('a caller can choose the other brokers', async () => {
    assert.equal((await admin.groups.lag('billing', ON_EAST)).lag.toNumber(), 1)
    assert.equal((await succeeds('messages', 'export', '-t', 'Orders', '--broker', 'east')).lines.length, 1)
  })

  it('work on one of the other brokers goes on', async () => {
    await admin.groups.create('eastern', {}, ON_EAST)
    await succeeds('offsets', 'reset', '-g', 'eastern', '-t', 'Orders', '--queue', 'east:0', '--offset', '0', '--yes')
    await succeeds(
      'messages',
      'give-up',
      '-g',
      'eastern',
      '-t',
      'Orders',
      '--queue',
      'east:0',
      '--offset',
      '0',
      '--yes'
    )
    assert.equal((await admin.groups.lag('eastern', { topic: 'Orders', ...ON_EAST })).lag.toNumber(), 0)
  })

  it('a message that the others lack is not said to have expired', async () => {
    await masters.cli('messages', 'status', '-t', 'Orders', '-k', 'unknown').failsWith(/without west/)
  })

  it('a service can apply a declaration that changes nothing, and is warned', async () => {
    const warnings: string[] = []
    assert.deepEqual(await admin.apply(DECLARATION, { onWarning: warning => warnings.push(warning) }), [])
    assert.match(warnings.join(), NAMES_WEST.message)
  })

  it('an export fails, and keeps the earlier file', async () => {
    using directory = new TemporaryDirectory()
    const file = join(directory.path, 'orders.jsonl')
    writeFileSync(file, 'all three')
    await masters.cli('messages', 'export', '-t', 'Orders', '-o', file).failsWith(NAMES_WEST.message)
    assert.equal(readFileSync(file, 'utf8'), 'all three')
  })

  it('a listing shows what the others have, says what it lacks, and exits with 1', async () => {
    for (const words of [
      ['messages', 'show', '-t', 'Orders', '--queue', 'east:0', '--offset', '0'],
      ['messages', 'find', '-t', 'Orders', '--json'],
      ['users', 'ls'],
      ['lag'],
      ['lag', '-g', 'billing'],
      ['topics', 'ls'],
      ['groups', 'ls']
    ]) {
      const command = masters.cli(...words)
      assert.equal(await command.exited(), 1, words.join(' '))
      assert.match(command.stdout, /billing|Orders|root/, command.stderr)
      assert.match(command.stderr, /this is incomplete: broker west could not be asked/)
    }
    const brokers = masters.cli('cluster')
    assert.equal(await brokers.exited(), 1)
    assert.match(brokers.stderr, /broker west has been absent/)
  })

  it('doctor reports it as a fault, and marks what it says of a group', async () => {
    const command = masters.cli('doctor', '-g', 'billing', '--seconds', '1', '--json')
    assert.equal(await command.exited(), 1)
    const findings = (JSON.parse(command.stdout) as { level: string; what: string }[]).map(
      ({ level, what }) => `${level} ${what}`
    )
    assert.match(findings.join('\n'), /^fault broker west has been absent/m)
    assert.match(findings.join('\n'), /group billing.*\(without west\)$/m)
  })
})

describe('a master that is gone for good', () => {
  afterEach(() => masters.startWest())

  it('stops counting once it is retired, also for a client that has seen it', async () => {
    await assert.rejects(admin.brokers.retire('west'), /broker west is registered/)
    await masters.stopWest()
    await assert.rejects(admin.brokers.retire('wset'), /no broker "wset" is absent; absent brokers: west/)
    await succeeds('retire', 'west', '--yes')
    assert.deepEqual(await admin.brokers.absent(), [])
    assert.equal((await admin.groups.lag('billing')).lag.toNumber(), 1)
  })

  it('counts again after it has returned', async () => {
    await masters.stopWest()
    await using fresh = await startAdmin(masters, { credentials })
    await assert.rejects(fresh.groups.lag('billing'), NAMES_WEST)
  })
})

describe('a change that was done in part', () => {
  it('a deleted user is gone from the running master at once, and from the other after a repeat', async () => {
    await admin.access.createUser('leaver', { password: 'a long secret' })
    await masters.stopWest()
    await assert.rejects(admin.access.deleteUser('leaver'), /west is absent.*applied on all brokers except west/)
    assert.deepEqual(await admin.access.users({ ...ON_EAST, filter: 'leaver' }), [])
    await assert.rejects(admin.access.deleteUser('leaver'), NAMES_WEST)
    await masters.startWest()
    await admin.access.deleteUser('leaver')
    assert.deepEqual(await admin.access.users({ ...ON_WEST, filter: 'leaver' }), [])
  })

  it('the commands revoke at once too, and find what is left on the other master', async () => {
    const policies = ['Topic:A', 'Topic:B'].map(
      resource => ({ resource, actions: ['Pub'], decision: 'Allow' }) as const
    )
    for (const user of ['guest', 'temp']) await admin.access.createUser(user, { password: 'a long secret' })
    await admin.access.allow('User:guest', policies)
    const commands = [
      ['users', 'delete', 'temp', '--yes'],
      ['acl', 'revoke', 'guest', 'Topic:A', 'Topic:B']
    ]
    const leftOn = async (where: typeof ON_EAST) => [
      ...(await admin.access.users({ ...where, filter: 'temp' })),
      ...(await admin.access.rules({ ...where, subject: 'guest' })).flatMap(rules => rules.policies)
    ]
    await masters.stopWest()
    for (const words of commands) await masters.cli(...words).failsWith(NAMES_WEST.message)
    assert.deepEqual(await leftOn(ON_EAST), [])
    await masters.startWest()
    for (const words of commands) await succeeds(...words)
    assert.deepEqual(await leftOn(ON_WEST), [])
  })

  it('a reset does not begin if one of the masters lacks the group', async () => {
    await admin.groups.create('lopsided', {}, ON_EAST)
    await assert.rejects(
      admin.offsets.reset('lopsided', 'Orders', 'end'),
      /broker west has the topic and lacks the group/
    )
  })

  it('a creation is completed if it has the same settings', async () => {
    const creations = [
      (same: boolean, where = {}) => admin.topics.create('Half', { retentionMs: same ? 60_000 : 90_000 }, where),
      (same: boolean, where = {}) => admin.groups.create('half', { retryMaxTimes: same ? 3 : 4, maxInFlight: 5 }, where)
    ]
    for (const create of creations) {
      await create(true, ON_EAST)
      await assert.rejects(create(false), { reason: 'exists' })
      await create(true)
      await assert.rejects(create(true, ON_WEST), { reason: 'exists' })
      await assert.rejects(create(true), { reason: 'exists' })
    }
    await admin.access.createUser('half', { password: 'a long secret' }, ON_EAST)
    await admin.access.createUser('half', { password: 'a long secret' })
    assert.equal(await admin.access.hasPassword('half', 'a long secret', ON_WEST), true)
    await admin.access.createUser('other', { password: 'a long secret' }, ON_EAST)
    await assert.rejects(admin.access.createUser('other', { password: 'another secret' }), { reason: 'exists' })
  })

  it('a topic that only the name server has forgotten is deleted from the brokers', async () => {
    await admin.topics.create('Forgotten')
    await admin.requests.invokeAllNameServers(
      RequestCode.DELETE_TOPIC_IN_NAMESRV,
      { fields: { topic: 'Forgotten' } },
      {}
    )
    await admin.topics.delete('Forgotten')
    await assert.rejects(admin.topics.config('Forgotten', 'west'), { responseCode: ResponseCode.TOPIC_NOT_EXIST })
    await assert.rejects(admin.topics.delete('Forgotten'), { reason: 'notFound' })
  })

  it('a deletion ends although a name server is down, and reports that', async () => {
    await admin.topics.create('Passing')
    const down = `127.0.0.1:${await freePort()}`
    const reported: string[] = []
    await using withBoth = await startAdmin(
      { nameServerAddress: `${masters.nameServerAddress};${down}` },
      { credentials, onError: error => reported.push(error.message) }
    )
    await withBoth.topics.delete('Passing')
    assert.match(reported.join(), new RegExp(`deletion of topic Passing has not reached name server ${down}`))
    await assert.rejects(admin.topics.route('Passing'), { reason: 'notFound' })
  })

  it('the dead letters of a group that is gone already are deleted', async () => {
    await admin.groups.create('former')
    await admin.topics.create('%DLQ%former')
    await admin.groups.delete('former', { brokers: ['east', 'west'] })
    await admin.groups.delete('former')
    await assert.rejects(admin.topics.route('%DLQ%former'), { reason: 'notFound' })
    await assert.rejects(admin.groups.delete('former'), { reason: 'notFound' })
  })
})
