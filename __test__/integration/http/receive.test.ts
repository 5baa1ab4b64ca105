import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type IncomingMessage, request as httpRequest } from 'node:http'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { examineGroup } from '../../../ts/doctor/group.js'
import { handleOf } from '../../../ts/http/receive/handle.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { Admin, type Gateway, PushConsumer, SimpleConsumer, startGateway, startServer } from '../../../ts/index.js'
import {
  ACCESS_DENIED,
  DELIVERY_LIMIT,
  NOT_FOUND,
  OUTAGE,
  allow,
  allowInFile
} from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { FakeCluster, reply } from '../../support/fakes/fake-server.js'
import { as, call } from '../../support/gateway.js'
import { worker } from '../../support/gateway-worker.js'
import { setUp } from '../../support/servers/group-setup.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND, ACCESS_DENIED)

const DONE = { status: 200 }

async function deadLetters(admin: Admin, group: string) {
  return until('there is a dead letter', async () => {
    const found = []
    for await (const letter of admin.messages.deadLetters(group)) found.push(letter)
    return found.length > 0 && found.map(({ body, failure }) => [body.toString(), failure?.message])
  })
}

/** A response that is larger than the buffers of a connection, and of which nothing is read yet. */
async function unreadResponse(gateway: Gateway, name: string): Promise<IncomingMessage> {
  const url = `${gateway.url}/v1/topics/${name}/groups/${name}/receive?invisibleTimeMs=3600000`
  const [response] = await once(httpRequest(url, { method: 'POST', agent: false }).end(), 'response')
  return response
}

/** Its JSON has 18 MB. */
const ZEROS = '\0'.repeat(3_000_000)

describe('receiving over HTTP', { concurrency: true }, () => {
  let setup: Awaited<ReturnType<typeof setUp>>
  let one: Gateway
  let other: Gateway
  before(async () => {
    setup = await setUp([])
    const options = { namesrvAddr: setup.server.nameServerAddress, onError: allow(DELIVERY_LIMIT) }
    ;[one, other] = await Promise.all([startGateway(options), startGateway(options)])
  })
  after(async () => {
    for (const each of [one, other, setup]) await each?.[Symbol.asyncDispose]()
  })

  const diagnosis = async (name: string) => JSON.stringify(await examineGroup(setup.admin, name, name, 0))

  /** A topic with these messages, and a worker of the group with its name at each gateway. */
  async function scene(name: string, ...bodies: string[]) {
    await setup.admin.topics.create(name, { readQueueNums: 1, writeQueueNums: 1 })
    for (const body of bodies) await setup.producer.send({ topic: name, body })
    return { here: worker(one, name, name), there: worker(other, name, name) }
  }

  it('starts at the first message, takes no more than max, and acknowledges at another gateway', async () => {
    const { here, there } = await scene('Plain', 'a', 'b', 'c')
    const first = await here.receive('max=2')
    const second = await there.receive('max=32&waitMs=0')
    const all = [...first, ...second]
    assert.deepEqual(
      [first, second].map(messages => messages.map(({ body, attempt }) => body + attempt)),
      [['a1', 'b1'], ['c1']]
    )
    assert.match(all[0]!.handle, /^[A-Za-z][\w-]+$/)
    const { status, body } = await there.settle({ ack: all.map(({ handle }) => handle) })
    assert.deepEqual([status, body], [200, { ack: [DONE, DONE, DONE], fail: [], extend: [] }])
    assert.equal(await setup.lagOf('Plain'), 0)
    assert.deepEqual(await here.receive('waitMs=50'), [])
    const findings = await examineGroup(setup.admin, 'Plain', undefined, 0)
    assert.deepEqual(
      findings.map(({ level }) => level),
      ['ok'],
      JSON.stringify(findings)
    )
  })

  it('shows failures to doctor, beside the messages that have succeeded', async () => {
    const { here } = await scene('Doubted', 'a', 'b')
    await here.settle({ fail: [{ handle: (await here.next()).handle, delayMs: 3_600_000 }] })
    assert.match(await diagnosis('Doubted'), /every delivery to group Doubted failed/)
    await here.settle({ ack: [(await here.next()).handle] })
    assert.match(await diagnosis('Doubted'), /5[01] % of the deliveries to group Doubted failed/)
  })

  it('retries a failed message, makes it a dead letter with its reason, and gets its replay', async () => {
    await setup.admin.groups.create('Failing', { retryMaxTimes: 1 })
    const { here, there } = await scene('Failing', 'a')
    const fail = async (handle: string, more: object) => (await there.settle({ fail: [{ handle, ...more }] })).body.fail
    const first = await here.next()
    assert.deepEqual(await fail(first.handle, { reason: 'one', delayMs: 0 }), [{ ...DONE, state: 'retrying' }])
    const second = await here.next()
    assert.deepEqual([second.topic, second.attempt, second.failure?.message], ['Failing', 2, 'one'])
    assert.deepEqual(await fail(second.handle, { reason: 'two' }), [{ ...DONE, state: 'dead' }])
    assert.deepEqual(await deadLetters(setup.admin, 'Failing'), [['a', 'two']])
    assert.equal(await setup.lagOf('Failing'), 0)

    assert.equal(await setup.admin.messages.replay('Failing', { onlyGroup: true }), 1)
    const replayed = await here.next()
    assert.deepEqual([replayed.topic, replayed.body, replayed.attempt], ['Failing', 'a', 1])
    const [{ handle }] = (await there.settle({ extend: [{ handle: replayed.handle, invisibleTimeMs: 60_000 }] })).body
      .extend
    assert.deepEqual(await fail(handle, { reason: 'three', delayMs: 0 }), [{ ...DONE, state: 'retrying' }])
    const last = await here.next()
    assert.deepEqual([last.attempt, last.failure?.message], [2, 'three'])
    assert.equal((await there.settle({ ack: [last.handle] })).status, 200)
    await until('nothing waits', async () => (await setup.lagOf('Failing')) === 0)
  })

  it('makes a dead letter of a message that is never settled, and refuses its late handles', async () => {
    await setup.admin.groups.create('Silent', { retryMaxTimes: 0 })
    const { here } = await scene('Silent', 'a')
    const { handle } = await here.next('invisibleTimeMs=1000')
    const caller = new AbortController()
    const waiting = here.poll('', caller.signal).catch(() => 'aborted')
    assert.match((await deadLetters(setup.admin, 'Silent'))[0]![1]!, /not acknowledged/)
    caller.abort()
    assert.equal(await waiting, 'aborted')
    for (const late of [{ ack: [handle] }, { fail: [{ handle }] }, { extend: [{ handle, invisibleTimeMs: 5 }] }]) {
      assert.equal((await here.settle(late)).body.code, 'handle-expired')
    }
  })

  it('changes the invisible time by a new handle', async () => {
    const { here, there } = await scene('Extended', 'a')
    const extend = async (handle: string, invisibleTimeMs: number): Promise<string> =>
      (await there.settle({ extend: [{ handle, invisibleTimeMs }] })).body.extend[0].handle
    await extend(await extend((await here.next('invisibleTimeMs=600000')).handle, 900_000), 0)
    const again = await here.next()
    assert.equal(again.attempt, 2)
    assert.equal((await here.settle({ ack: [await extend(again.handle, 600_000)] })).status, 200)
    assert.equal(await setup.lagOf('Extended'), 0)
  })

  it('holds no pop for a caller that has gone', async () => {
    const { here, there } = await scene('Gone')
    const caller = new AbortController()
    const gone = here.poll('', caller.signal).catch(() => undefined)
    await setup.untilHeld('Gone', 'Gone', 1)
    caller.abort()
    await gone
    await until('no pop is held', () => setup.untilHeld('Gone', 'Gone', 0).then(() => true), { timeoutMs: 4_000 })
    await setup.producer.send({ topic: 'Gone', body: 'a' })
    assert.deepEqual(
      (await there.receive('waitMs=0')).map(({ attempt }) => attempt),
      [1]
    )
  })

  it('gives each of many waiting polls its own message', async () => {
    const { here } = await scene('Many')
    const bodies = Array.from({ length: 40 }, (_, at) => String(at))
    const polls = bodies.map(() => here.next())
    await setup.untilHeld('Many', 'Many', 1)
    await Promise.all(bodies.map(body => setup.producer.send({ topic: 'Many', body })))
    assert.deepEqual((await Promise.all(polls)).map(({ body }) => body).toSorted(), bodies.toSorted())
  })

  it('leaves a message for a receive with other tags that takes turns with it', async () => {
    const { here } = await scene('TwoKinds')
    for (const tags of ['a', 'b']) assert.deepEqual(await here.receive(`tags=${tags}&waitMs=0`), [])
    for (const tags of ['b', 'a', 'b']) await setup.producer.send({ topic: 'TwoKinds', tags, body: tags })
    for (const tags of ['b', 'a', 'b']) assert.equal((await here.next(`tags=${tags}&max=9`)).body, tags)
  })

  it('filters by tags, goes by priority, and reads the parent of lite topics', async () => {
    const { admin, producer } = setup
    const { here } = await scene('Tagged')
    for (const tags of ['a', 'b', 'c']) await producer.send({ topic: 'Tagged', tags, body: tags })
    assert.deepEqual(
      (await here.receive('max=9&tags=a||c')).map(({ body }) => body),
      ['a', 'c']
    )

    await admin.topics.create('Urgent', {
      readQueueNums: 4,
      writeQueueNums: 4,
      attributes: { 'message.type': 'PRIORITY' }
    })
    for (const priority of [1, 3, 0, 2]) await producer.send({ topic: 'Urgent', priority, body: String(priority) })
    for (const body of '3210') assert.equal((await worker(one, 'Urgent', 'Urgent').next()).body, body)

    await admin.topics.create('Chats', { attributes: { 'message.type': 'LITE' } })
    await producer.send({ topic: 'Chats', liteTopic: 'room-1', body: 'hello' })
    const chats = worker(one, 'Chats', 'Chats')
    const { liteTopic, handle } = await chats.next()
    assert.equal(liteTopic, 'room-1')
    assert.equal((await chats.settle({ fail: [{ handle, deadLetter: true, reason: 'rude' }] })).status, 200)
    assert.deepEqual(await deadLetters(admin, 'Chats'), [['hello', 'rude']])
  })

  it('refuses altered and foreign handles, each with its own result', async () => {
    const { here } = await scene('Bound', 'a')
    await scene('Foreign')
    const { handle } = await here.next()
    for (const foreign of [worker(one, 'Foreign', 'Bound'), worker(one, 'Bound', 'Foreign')]) {
      assert.equal((await foreign.settle({ ack: [handle] })).status, 400)
    }
    const altered = handle.slice(0, 9) + (handle[9] === 'A' ? 'B' : 'A') + handle.slice(10)
    const { status, body } = await here.settle({ ack: [altered, '', `${handle}.`, handle] })
    assert.deepEqual([status, body.ack.map((result: typeof DONE) => result.status)], [207, [400, 400, 400, 200]])
  })

  it('names what is wrong with a request', async () => {
    const { here } = await scene('Wrong')
    const bodies: [unknown, RegExp][] = [
      [{}, /no handle/],
      [[], /must be like/],
      [{ acks: ['a'] }, /no field .*acks.*ack/],
      [{ ack: 'a' }, /ack must be a list/],
      [{ ack: ['a'], fail: [{ handle: 'a' }] }, /twice/],
      [{ fail: [null] }, /fail\[0\] must be an object/],
      [{ fail: [{ handle: 'a', delayMs: -1 }] }, /fail\[0\].delayMs must be a whole number/],
      [{ fail: [{ handle: 'a', delayMs: 1, deadLetter: true }] }, /no delayMs/],
      [{ extend: [{ handle: 'a' }] }, /needs the field invisibleTimeMs/],
      [{ ack: Array.from({ length: 257 }, (_, at) => String(at)) }, /256 handles/]
    ]
    for (const [body, detail] of bodies) assert.match((await here.settle(body)).body.detail, detail)
    for (const query of ['max=33', 'waitMs=20001', 'tags=||']) assert.equal((await here.poll(query)).status, 400)
    assert.equal((await call(one, '/v1/topics/Wrong/groups/g/receive', { body: '{"max":2}' })).status, 400)
    assert.equal((await worker(one, 'Wrong', 'a.b').poll()).status, 400)
    assert.equal((await worker(one, 'Missing', 'g').poll()).status, 404)
  })

  it('keeps to the namespace of the gateway', async () => {
    await setup.admin.topics.create('shop%Spaced', { readQueueNums: 1, writeQueueNums: 1 })
    await setup.producer.send({ topic: 'shop%Spaced', body: 'a' })
    await using gateway = await startGateway({
      namesrvAddr: setup.server.nameServerAddress,
      namespace: 'shop'
    })
    const { next, settle } = worker(gateway, 'Spaced', 'billing')
    const { topic, handle } = await next()
    assert.equal(topic, 'Spaced')
    assert.equal((await settle({ fail: [{ handle, deadLetter: true, reason: 'why' }] })).status, 200)
    assert.deepEqual(await deadLetters(setup.admin, 'shop%billing'), [['a', 'why']])
    assert.equal(await setup.lagOf('shop%billing'), 0)
  })

  it('finishes a response at shutdown', async () => {
    await scene('Flushed', ZEROS)
    await using gateway = await startGateway({ namesrvAddr: setup.server.nameServerAddress })
    const response = await unreadResponse(gateway, 'Flushed')
    const [, json] = await Promise.all([gateway.shutdown(), text(response)])
    assert.equal(JSON.parse(json).messages[0].body.length, ZEROS.length)
  })

  it('hands back the messages of a response that its caller or a shutdown cuts', async () => {
    const { there } = await scene('Cut', ZEROS)
    await using gateway = await startGateway({
      namesrvAddr: setup.server.nameServerAddress,
      sendMsgTimeout: 100
    })
    ;(await unreadResponse(gateway, 'Cut')).destroy()
    const stalled = await unreadResponse(gateway, 'Cut')
    await gateway.shutdown()
    stalled.destroy()
    assert.equal((await there.next()).attempt, 1)
  })

  it('limits the bytes of a response, and hands the rest back', async () => {
    const { here } = await scene('Huge', 'a', ZEROS, 'b')
    const sizes: number[] = []
    while (sizes.length < 3) {
      const messages = await here.receive('max=32&invisibleTimeMs=3600000')
      assert.deepEqual(
        messages.map(({ attempt }) => attempt),
        [1]
      )
      sizes.push(messages[0]!.body.length)
    }
    assert.deepEqual(sizes, [1, ZEROS.length, 1])
  })

  it('refuses a group that is ordered or pulls, and shares one that pops', async () => {
    const { admin, server } = setup
    const { here } = await scene('Shared', 'a')
    await admin.groups.create('ordered', { consumeMessageOrderly: true })
    assert.match((await worker(one, 'Shared', 'ordered').poll()).body.detail, /ordered.*keeps no order/)
    const options = { namesrvAddr: server.nameServerAddress }
    await using pulling = new PushConsumer({ ...options, consumerGroup: 'pulling' })
    pulling.subscribe('Shared', '*', () => undefined)
    await pulling.start()
    assert.match((await worker(one, 'Shared', 'pulling').poll()).body.detail, /has consumers that pull/)
    await using popping = new SimpleConsumer({
      ...options,
      consumerGroup: 'Shared',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
    })
    popping.subscribe('Shared', '*')
    await popping.start()
    assert.equal((await here.next()).body, 'a')
  })

  it('tells a deleted and a write-only topic from a quiet one', async () => {
    const { here } = await scene('Deleted')
    assert.deepEqual(await here.receive('waitMs=0'), [])
    await setup.admin.topics.delete('Deleted')
    for (let i = 0; i < 3; i++) assert.equal((await here.poll('waitMs=0')).status, 404)
    await setup.admin.topics.create('Blind', { perm: 2 })
    assert.equal((await worker(one, 'Blind', 'Blind').poll('waitMs=0')).status, 403)
  })

  it('is busy beyond maxPolls, and ends a poll with no messages at shutdown', async () => {
    await scene('Limited')
    await using gateway = await startGateway({ namesrvAddr: setup.server.nameServerAddress, maxPolls: 1 })
    const limited = worker(gateway, 'Limited', 'Limited')
    const waiting = limited.receive()
    await setup.untilHeld('Limited', 'Limited', 1)
    assert.equal((await limited.poll()).body.code, 'busy')
    await gateway.shutdown()
    assert.deepEqual(await waiting, [])
  })
})

it('needs only Sub on topic and group, and goes by the user of each request', async () => {
  await using setup = await setUpSecured(['Orders', 'Secrets'])
  const { admin, namesrvAddr } = setup
  await setup.addUser('ann', 'Allow Sub Topic:Orders', 'Allow Sub Group:billing')
  await setup.addUser('bob', 'Allow Sub Topic:Orders')
  await admin.groups.create('billing', { retryMaxTimes: 1 })
  await using producer = await startProducer(setup.server, { credentials: keyOf('root') })
  await using gateway = await startGateway({ namesrvAddr })
  const user = (name: string, topic = 'Orders') => worker(gateway, topic, 'billing', as(name, keyOf(name).secretKey))
  const guesser = worker(gateway, 'Orders', 'billing', as('ann', 'wrong'))
  await producer.send({ topic: 'Orders', body: 'a' })

  const refused = [worker(gateway, 'Orders', 'billing'), guesser, user('bob'), user('ann', 'Secrets')]
  assert.deepEqual(await Promise.all(refused.map(async each => (await each.poll()).status)), [401, 401, 403, 403])
  const { handle } = await user('ann').next()
  assert.equal((await guesser.settle({ ack: ['altered', handle] })).status, 401)
  for (const body of [{ ack: [handle] }, { fail: [{ handle, deadLetter: true }] }]) {
    assert.equal((await user('bob').settle(body)).status, 403)
  }
  await producer.send({ topic: 'Secrets', body: 'secret' })
  const { handle: secret } = await user('root', 'Secrets').next()
  assert.equal((await user('ann', 'Secrets').settle({ fail: [{ handle: secret, deadLetter: true }] })).status, 403)

  assert.equal((await user('ann').settle({ fail: [{ handle, delayMs: 0 }] })).status, 200)
  const last = await user('ann').next()
  assert.equal(
    (await user('ann').settle({ fail: [{ handle: last.handle, reason: 'why' }] })).body.fail[0].state,
    'dead'
  )
  assert.deepEqual(await deadLetters(admin, 'billing'), [['a', 'why']])

  await using second = await startGateway({ namesrvAddr })
  const elsewhere = worker(second, 'Orders', 'billing', as('ann', keyOf('ann').secretKey))
  assert.equal((await elsewhere.poll('waitMs=0')).status, 200)
  await using pulling = new PushConsumer({ namesrvAddr, consumerGroup: 'billing', credentials: keyOf('root') })
  pulling.subscribe('Orders', '*', () => undefined)
  await pulling.start()
  assert.match((await elsewhere.poll('tags=new')).body.detail, /needs Get on the group/)
})

it('hides no more than it returns with several brokers, and serves while one is down', async () => {
  await using first = await startServer()
  const namesrvAddr = first.nameServerAddress
  await using second = await startServer({ nameServers: [namesrvAddr], config: { brokerName: 'broker-b' } })
  await using admin = new Admin({ namesrvAddr })
  await admin.start()
  await until('both brokers are registered', async () => (await admin.brokers.list()).length === 2)
  await admin.topics.create('Orders', { readQueueNums: 1, writeQueueNums: 1 })
  await using producer = await startProducer(first)
  await using one = await startGateway({ namesrvAddr })
  await using other = await startGateway({ namesrvAddr })
  const [here, there] = [worker(one, 'Orders', 'billing'), worker(other, 'Orders', 'billing')]
  assert.deepEqual(await here.receive('waitMs=0'), [])
  const sent = [
    await producer.send({ topic: 'Orders', body: 'a' }),
    await producer.send({ topic: 'Orders', body: 'b' })
  ]
  assert.notEqual(sent[0]!.messageQueue.brokerName, sent[1]!.messageQueue.brokerName)
  const mine = await here.receive('invisibleTimeMs=600000')
  const theirs = await there.next()
  assert.deepEqual([...mine, theirs].map(({ body, attempt }) => body + attempt).toSorted(), ['a1', 'b1'])

  await second.shutdown()
  await producer.send({ topic: 'Orders', body: 'c' })
  assert.equal((await here.next()).body, 'c')
  const { status, body } = await here.settle({ ack: [mine[0]!.handle, theirs.handle] })
  assert.deepEqual([status, body.ack.map((result: typeof DONE) => result.status).toSorted()], [207, [200, 503]])
})

describe('settling at a broker that fails', () => {
  const times = { popTime: 1, invisibleTime: 1, reviveQueueId: 0 }
  const checkpoint = { brokerName: 'a', topic: 'T', retryFlag: '0', queueId: 0, startOffset: 0, ...times } as const
  const delivery = { checkpoint, offset: 0, commitLogOffset: 77, retries: 0, expiresAtMs: Date.now() + 3_600_000 }
  const handle = handleOf({ topic: 'T', group: 'g' }, delivery)

  it('says that the outcome is unknown if the response is lost', async () => {
    await using cluster = await FakeCluster.start('a')
    for (const code of [RequestCode.BATCH_ACK_MESSAGE, RequestCode.CHANGE_MESSAGE_INVISIBLETIME]) {
      cluster.scripts.set(code, (_request, socket) => socket.destroy())
    }
    await using gateway = await startGateway({
      namesrvAddr: cluster.nameServerAddress,
      onError: allow(/reading the group's retryMaxTimes/)
    })
    for (const body of [{ ack: [handle] }, { fail: [{ handle }] }, { extend: [{ handle, invisibleTimeMs: 5 }] }]) {
      assert.equal((await worker(gateway, 'T', 'g').settle(body)).body.code, 'outcome-unknown')
    }
  })

  it('makes a dead letter by reference if it may not read the message', async () => {
    await using cluster = await FakeCluster.start('a')
    cluster.scripts.set(RequestCode.READ_MESSAGES, (request, socket) =>
      socket.write(reply(request, { code: ResponseCode.NO_PERMISSION }))
    )
    await using gateway = await startGateway({
      namesrvAddr: cluster.nameServerAddress,
      onError: allow(/reading the group's retryMaxTimes/)
    })
    assert.equal((await worker(gateway, 'T', 'g').settle({ fail: [{ handle, deadLetter: true }] })).status, 200)
    const settling: number[] = [RequestCode.CONSUMER_SEND_MSG_BACK, RequestCode.BATCH_ACK_MESSAGE]
    assert.deepEqual(
      cluster.requests.map(({ code }) => code).filter(code => settling.includes(code)),
      settling
    )
  })
})
