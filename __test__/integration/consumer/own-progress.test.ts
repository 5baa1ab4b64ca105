/** A member goes on where it was when it gets a queue back, unless somebody else has moved the group meanwhile. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SHORT_DRAIN_MS } from '../../../ts/consumer/queues/hand-over.js'
import { Admin, LitePullConsumer, MessageQueue, NameServer, type PushConsumer, startServer } from '../../../ts/index.js'
import { encodeFrame } from '../../../ts/native.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { NOT_FOUND, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { Stage } from '../../support/checks/hand-over.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { frameReader } from '../../support/frames.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { portOf } from '../../support/servers/group-setup.js'
import { startBehindLink } from '../../support/servers/linked-server.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND)

const RARE_COMMITS = {
  pollNameServerInterval: 100,
  persistConsumerOffsetInterval: 600_000,
  onError: allow(OUTAGE, NOT_FOUND)
}

/** The members reach the server over a link, and the stage's own clients directly. */
async function openBehindLink(t: TestContext) {
  const server = await startBehindLink({})
  const stage = await Stage.open(t, server.direct.nameServerAddress)
  t.after(() => server[Symbol.asyncDispose]())
  const options = { ...RARE_COMMITS, namesrvAddr: server.nameServerAddress }
  async function whileCutOff(member: PushConsumer, work: () => unknown): Promise<void> {
    server.onBrokerConnection(connection => connection.drop())
    for (const connection of server.connections()) connection.drop()
    await stage.revokedFrom(member)
    await work()
    server.onBrokerConnection(() => undefined)
  }
  return { server, stage, options, whileCutOff }
}

describe('an orderly member that has lost its connection', { concurrency: true }, () => {
  it('lets its running call finish, and goes on with the other keys meanwhile', async t => {
    const { stage, options, whileCutOff } = await openBehindLink(t)
    const member = await stage.join('a', { ...options, orderly: 'orderingKey' })
    await stage.send(['slow', 'waiting'], 0, 'late')
    await stage.send(['ahead'], 0, 'early')
    await stage.called('a ahead')
    await whileCutOff(member, () => stage.send(['beside'], 0, 'early'))
    await stage.called('a beside')
    stage.finish('slow')
    await stage.called('a waiting')
    assert.deepEqual(stage.calls, ['a slow', 'a ahead', 'a beside', 'a waiting'])
  })

  it('starts the messages that it had fetched only when it has the lock again', async t => {
    const { stage, options, whileCutOff } = await openBehindLink(t)
    await stage.send(['slow', 'waiting'])
    const member = await stage.join('a', { ...options, orderly: true })
    await stage.called('a slow')
    await whileCutOff(member, async () => {
      stage.finish('slow')
      await stage.send(['later'])
      assert.deepEqual(stage.calls, ['a slow'])
    })
    await stage.called('a later')
    assert.deepEqual(stage.calls, ['a slow', 'a waiting', 'a later'])
  })

  it('goes on where it was, although the broker has only an earlier one of the offsets that it has sent', async t => {
    const { server, stage, options } = await openBehindLink(t)
    const passed = new Set<number>()
    let isCut = false
    server.onBrokerConnection(connection => {
      connection.up.onBytes = frameReader(frame => {
        const isPull = frame.code === RequestCode.PULL_MESSAGE && frame.extFields['topic'] === stage.name
        const offset = isPull ? Number(frame.extFields['commitOffset']) : 0
        if (offset > 0) passed.add(offset)
        if (isCut || passed.size < 3) return connection.up.pass(encodeFrame(frame))
        isCut = true
        connection.drop()
      })
    })
    const bodies = Array.from({ length: 40 }, (_, index) => `m${index}`)
    await stage.send(bodies)
    await stage.join('a', { ...options, orderly: true, pullBatchSize: 2 })
    await stage.called('a m39')
    assert.deepEqual([isCut, stage.calls], [true, bodies.map(body => `a ${body}`)])
  })

  it('goes on where it was a second time, although its offsetStore has no offset yet', async t => {
    const { stage, options, whileCutOff } = await openBehindLink(t)
    const offsetStore = { readOffset: () => undefined, persist: () => undefined }
    const member = await stage.join('a', { ...options, orderly: true, offsetStore })
    for (const body of ['one', 'two', 'three']) {
      await whileCutOff(member, () => stage.send([body]))
      await stage.called(`a ${body}`)
    }
    assert.deepEqual(stage.calls, ['a one', 'a two', 'a three'])
  })

  it('follows a reset to an offset that it has sent itself', async t => {
    const { stage, options, whileCutOff } = await openBehindLink(t)
    await stage.send(['one'])
    const member = await stage.join('a', { ...options, orderly: true })
    await stage.called('a one')
    await whileCutOff(member, () => stage.admin.offsets.reset(stage.name, stage.name, 'begin'))
    await until('it is repeated', () => stage.calls.length === 2)
  })

  for (const [offset, expected] of [
    [1, ['a two', 'a three', 'a four', 'a five']],
    [4, ['a five']]
  ] as const) {
    it(`follows the commit of another member: offset ${offset}`, async t => {
      const { server, stage, options, whileCutOff } = await openBehindLink(t)
      await stage.send(['one', 'two', 'three'])
      const member = await stage.join('a', { ...options, orderly: true })
      await stage.called('a three')
      const commit = { consumerGroup: stage.name, topic: stage.name, queueId: '0', commitOffset: `${offset}` }
      await whileCutOff(member, async () => {
        await stage.send(['four', 'five'])
        await rawCommand(portOf(server.direct), RequestCode.UPDATE_CONSUMER_OFFSET, commit)
      })
      await stage.called('a five')
      assert.deepEqual(stage.calls.slice(3), expected)
    })
  }
})

/** The stage sends to master `a`. The other one keeps the topic's route alive, so the queues of `a` leave it. */
async function openWithTwoMasters(t: TestContext) {
  const nameServer = await NameServer.start({ port: 0 })
  const directory = new TemporaryDirectory()
  const nameServers = [nameServer.address]
  const startA = async () =>
    startServer({ nameServers, port: await freePort(), dataDir: directory.path, config: { brokerName: 'a' } })
  let a = await startA()
  const stage = await Stage.open(t, nameServer.address)
  const b = await startServer({ nameServers, config: { brokerName: 'b' } })
  t.after(async () => {
    await Promise.all([a.shutdown(), b.shutdown()])
    await nameServer.shutdown()
    directory[Symbol.dispose]()
  })
  await until('both have registered', async () => (await stage.admin.brokers.list()).length === 2)
  await stage.admin.topics.create(stage.name, { readQueueNums: 1, writeQueueNums: 1 }, { brokers: ['b'] })
  const queue = new MessageQueue(stage.name, 'a', 0)
  /** @param unseen changes the master's data, while no member can reach it */
  async function restart(
    assigned: () => Promise<readonly MessageQueue[]>,
    meanwhile?: () => unknown,
    unseen?: (admin: Admin) => Promise<void>
  ): Promise<void> {
    await a.shutdown()
    await meanwhile?.()
    await until('the queue is given up', async () => !(await assigned()).some(({ key }) => key === queue.key))
    if (unseen !== undefined) {
      await using alone = await startServer({ dataDir: directory.path, config: { brokerName: 'a' } })
      await using admin = new Admin({ namesrvAddr: alone.nameServerAddress })
      await admin.start()
      await unseen(admin)
    }
    a = await startA()
    await until('it is assigned again', async () => (await assigned()).some(({ key }) => key === queue.key))
  }
  return { stage, restart, directory }
}

const queuesOf = (member: PushConsumer | LitePullConsumer) => async (): Promise<MessageQueue[]> =>
  (await member.health()).queues.map(({ messageQueue }) => messageQueue)

describe('a member whose queue leaves the route during a restart', { concurrency: true }, () => {
  for (const kind of [{}, { orderly: 'orderingKey' }, { messageModel: 'BROADCASTING' }] as const) {
    it(`repeats neither a running call nor what is finished beyond it: ${JSON.stringify(kind)}`, async t => {
      const { stage, restart, directory } = await openWithTwoMasters(t)
      const member = await stage.join('x', { ...RARE_COMMITS, ...kind, localOffsetStoreDir: `${directory.path}/own` })
      await stage.send(['slow'], 0, 'late')
      if ('orderly' in kind) await stage.send(['waiting'], 0, 'late')
      await stage.send(['ahead'], 0, 'early')
      await stage.called('x ahead')
      await restart(queuesOf(member))
      await stage.send(['later'], 0, 'late')
      // The call has to outlast the least time that any call gets.
      await sleep(2 * SHORT_DRAIN_MS)
      stage.finish('slow')
      await stage.called('x later')
      assert.deepEqual(stage.calls, ['x slow', 'x ahead', ...('orderly' in kind ? ['x waiting'] : []), 'x later'])
    })
  }

  it('skips nothing of a topic that was created again, although its offset was still 0', async t => {
    const { stage, restart } = await openWithTwoMasters(t)
    const onError = allow(OUTAGE, NOT_FOUND, /still being handled/, /recreated|created again/)
    const options = { ...RARE_COMMITS, onError, awaitTerminationMillisWhenShutdown: 300 }
    const member = await stage.join('x', options)
    await stage.send(['slow', 'old'])
    await stage.called('x old')
    await restart(queuesOf(member), undefined, async admin => {
      await admin.topics.delete(stage.name)
      await admin.topics.create(stage.name, { readQueueNums: 1, writeQueueNums: 1 })
    })
    await stage.send(['first', 'second', 'third'])
    await stage.called('x third')
    stage.finish('slow')
    assert.deepEqual(stage.calls.slice(2), ['x first', 'x second', 'x third'])
  })

  for (const [autoCommit, expected] of [
    [true, ['one', 'three']],
    [false, ['two', 'three']]
  ] as const) {
    it(`keeps what it has ${autoCommit ? 'acknowledged' : 'tried to commit, and no more'}`, async t => {
      const { stage, restart } = await openWithTwoMasters(t)
      const options = { ...RARE_COMMITS, autoCommit, awaitTerminationMillisWhenShutdown: 3_000, pullBatchSize: 2 }
      const onError = allow(OUTAGE, NOT_FOUND, /still being handled/, /not acknowledged/)
      const member = new LitePullConsumer({ ...stage.optionsOf('x'), ...options, onError })
      member.subscribe(stage.name)
      await stage.send(['one', 'two'])
      await stage.start(member)
      const loops = [member.messages(), member.messages()].map(loop => loop[Symbol.asyncIterator]())
      const [one, two] = [(await loops[0]!.next()).value!, (await loops[1]!.next()).value!]
      await restart(queuesOf(member), async () => {
        if (!autoCommit) {
          member.ack(one)
          await assert.rejects(member.commit())
        }
        member.ack(two)
      })
      await stage.send(['three'])
      const bodies: string[] = []
      await until(
        'the new message arrives',
        async () => {
          bodies.push(...(await member.poll()).map(({ body }) => String(body)))
          return bodies.includes('three')
        },
        { retryOn: () => false }
      )
      member.ack(one)
      assert.deepEqual(bodies, expected)
    })
  }
})
