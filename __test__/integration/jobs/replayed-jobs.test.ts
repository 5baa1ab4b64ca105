/** A dead letter that is replayed to one POP group is an ordinary job of that group. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { describe, it } from 'node:test'
import type { MessageExt, MessageInit } from '../../../ts/index.js'
import { NonRetryableError, SimpleConsumer, startCluster } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { numbered, startAdmin, startProducer } from '../../support/clients/clients.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import { FROM_FIRST, next, setUp } from '../../support/servers/group-setup.js'
import { NativeServer } from '../../support/servers/native-server.js'
import { until } from '../../support/until.js'

allowInFile(NOT_FOUND, OUTAGE)

const [topic, group] = ['Jobs', 'workers']
const retryTopic = `%RETRY%${group}`
const HOUR_MS = 3_600_000
const bodyOf = ({ body }: MessageExt): string => String(body)

/** The clients of a server that has the topic, or creates it. */
async function clientsOf(server: { nameServerAddress: string }) {
  const admin = await startAdmin(server, { mqClientApiTimeout: LONG_MS })
  const producer = await startProducer(server, { sendMsgTimeout: LONG_MS })
  await admin.apply({ topics: { [topic]: { readQueueNums: 1, writeQueueNums: 1 } } })
  async function join(filter = '*'): Promise<SimpleConsumer> {
    const options = { consumerGroup: group, invisibleTimeMs: HOUR_MS, mqClientApiTimeout: LONG_MS, ...FROM_FIRST }
    const worker = new SimpleConsumer({ namesrvAddr: server.nameServerAddress, ...options })
    worker.subscribe(topic, filter)
    await worker.start()
    return worker
  }
  return {
    admin,
    join,
    /** Makes dead letters of new jobs, and replays them while the group has no member. */
    async replay(...jobs: Omit<MessageInit, 'topic'>[]) {
      {
        await using failing = await join()
        for (const job of jobs) {
          await producer.send({ topic, ...job })
          await failing.nack(await nextJob(failing), { error: new NonRetryableError() })
        }
      }
      // A kill may lose the record of an earlier replay.
      const filter = (letter: MessageExt): boolean => jobs.some(({ body }) => body === bodyOf(letter))
      assert.equal(await admin.messages.replay(group, { onlyGroup: true, filter }), jobs.length)
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([producer.shutdown(), admin.shutdown()])
    }
  }
}

async function nextJob(worker: SimpleConsumer): Promise<MessageExt> {
  return (await worker.receive({ maxMessages: 1, waitMs: LONG_MS }))[0]!
}

/** Takes so many jobs, acknowledges none, and returns their sorted bodies. */
async function bodiesTakenBy(worker: SimpleConsumer, count: number): Promise<string[]> {
  const bodies = []
  while (bodies.length < count) bodies.push(bodyOf(await nextJob(worker)))
  return bodies.toSorted()
}

describe('replayed jobs', { concurrency: true }, () => {
  it('run side by side, and each has its own state', async () => {
    await using setup = await setUp([])
    await using t = await clientsOf(setup.server)
    await t.replay(...['slow', 'quick', 'failing'].map(body => ({ body, keys: body })))
    await using worker = await t.join()
    const [slow, quick, failing] = [await nextJob(worker), await nextJob(worker), await nextJob(worker)]
    assert.deepEqual([slow, quick, failing].map(bodyOf), ['slow', 'quick', 'failing'])
    await worker.ack(quick)
    await worker.nack(failing, { delayMs: HOUR_MS })
    for (const [job, state] of [
      [slow, 'running'],
      [quick, 'done'],
      [failing, 'retrying']
    ] as const) {
      const [status] = await t.admin.messages.status(topic, { key: bodyOf(job) }, { group })
      assert.deepEqual([status!.state, status!.replayedAs, status!.attempts], [state, job.msgId, 2])
    }
    assert.equal(await setup.lagOf(group), 2)
  })

  it("arrive although no member's filter selects them any more", async () => {
    await using setup = await setUp([])
    await using t = await clientsOf(setup.server)
    await t.replay({ body: 'a', tags: 'kept' }, { body: 'b', tags: 'removed' }, { body: 'c', tags: 'kept' })
    await using worker = await t.join('kept')
    const bodies = []
    while (bodies.length < 3) {
      const job = await nextJob(worker)
      await worker.ack(job)
      bodies.push(bodyOf(job))
    }
    assert.deepEqual(bodies.toSorted(), ['a', 'b', 'c'])
    assert.equal(await setup.lagOf(group), 0)
  })

  it('do not wait for a running one that no filter selects', async () => {
    await using setup = await setUp([])
    await using t = await clientsOf(setup.server)
    await t.replay({ body: 'a', tags: 'removed' }, { body: 'b', tags: 'kept' })
    await using worker = await t.join('kept')
    assert.deepEqual(await bodiesTakenBy(worker, 2), ['a', 'b'])
  })

  for (const [change, nextTopic, nextFilter] of [
    ['removes their tag', topic, 'new'],
    ['leaves their topic', 'Other', '*']
  ] as const) {
    it(`arrive, and are retried, after a deployment that ${change} while they run`, async () => {
      await using setup = await setUp(['Other'])
      await using t = await clientsOf(setup.server)
      await t.replay(...['a', 'b', 'c'].map(body => ({ body, tags: 'old' })))
      {
        await using old = await t.join('old || new')
        await old.nack(await nextJob(old), { delayMs: 0 })
      }
      await using worker = await setup.join(group, nextTopic, nextFilter, { invisibleTimeMs: HOUR_MS })
      const jobs = [await nextJob(worker), await nextJob(worker), await nextJob(worker)]
      const seen = jobs.map(job => `${job.topic} ${bodyOf(job)} ${job.reconsumeTimes}`)
      assert.deepEqual(seen.toSorted(), ['Jobs a 1', 'Jobs b 0', 'Jobs c 0'])
    })
  }

  it('arrive although their topic is closed on their broker', async () => {
    await using setup = await setUp([])
    await using t = await clientsOf(setup.server)
    await t.replay({ body: 'a' })
    await t.admin.topics.update(topic, { perm: 0 })
    await using worker = await t.join()
    assert.equal(bodyOf(await nextJob(worker)), 'a')
  })

  it('are not retried once their topic has been deleted', async () => {
    await using setup = await setUp(['Other'])
    await using t = await clientsOf(setup.server)
    await t.replay({ body: 'a' })
    await using worker = await setup.join(group, 'Other', '*', { invisibleTimeMs: HOUR_MS })
    const job = await nextJob(worker)
    await t.admin.topics.delete(topic)
    await worker.nack(job, { delayMs: 0 })
    await until('it has left flight', async () => (await setup.lagOf(group)) === 0)
    assert.deepEqual(await worker.receive({ waitMs: 0 }), [])
  })

  it('leave the lag with their topic, also while they run or wait for a retry', async () => {
    await using setup = await setUp(['Other'])
    await using t = await clientsOf(setup.server)
    await t.replay(...['failed', 'running', 'unread'].map(body => ({ body })))
    await using worker = await setup.join(group, 'Other', '*', { invisibleTimeMs: HOUR_MS })
    await worker.nack(await nextJob(worker), { delayMs: HOUR_MS })
    await nextJob(worker)
    assert.equal(await setup.lagOf(group), 3)
    await t.admin.topics.delete(topic)
    assert.equal(await setup.lagOf(group), 0)
  })

  it("are not assigned to Java's member, which would pull them, while another member pops them", async () => {
    await using setup = await setUp([])
    await using t = await clientsOf(setup.server)
    await t.replay({ body: 'a' })
    await using worker = await t.join()
    const { clientId } = (await t.admin.groups.members(group))!.connections[0]!
    const query = { topic: retryTopic, consumerGroup: group, clientId, strategyName: 'AVG', messageModel: 'CLUSTERING' }
    const { body } = await setup.raw(RequestCode.QUERY_ASSIGNMENT, {}, Buffer.from(JSON.stringify(query)))
    assert.deepEqual(JSON.parse(String(body)).messageQueueAssignments, [])
    assert.equal(bodyOf(await nextJob(worker)), 'a')
  })

  it("are in a new member's first receive()", async () => {
    await using setup = await setUp([])
    await using t = await clientsOf(setup.server)
    await t.replay({ body: 'a' }, { body: 'b' })
    await using worker = await t.join()
    assert.deepEqual((await worker.receive({ maxMessages: 10, waitMs: 0 })).map(bodyOf), ['a', 'b'])
  })

  it('are shared with a member of an earlier release, which reads them in order', async () => {
    await using setup = await setUp([])
    await using t = await clientsOf(setup.server)
    await t.replay({ body: 'a' }, { body: 'b' })
    const place = { consumerGroup: group, topic: retryTopic, queueId: 0 }
    const popInOrder = { ...place, maxMsgNums: 1, invisibleTime: HOUR_MS, order: true }
    const { extFields } = await setup.raw(RequestCode.POP_MESSAGE, popInOrder)
    await using worker = await t.join()
    assert.deepEqual(await worker.receive({ waitMs: 0 }), [])
    const extraInfo = `0 ${extFields!['popTime']} ${HOUR_MS} 999 0 broker 0 0`
    await setup.raw(RequestCode.ACK_MESSAGE, { ...place, offset: 0, extraInfo })
    assert.equal(bodyOf(await nextJob(worker)), 'b')
  })

  it("keep their leases over a clean stop, whose offsets let Apache's broker deliver them again", async () => {
    const properties = { mappedFileSizeCommitLog: 8 * 1024 * 1024 }
    await using first = await NativeServer.start({ properties })
    const server = { nameServerAddress: first.nameServer }
    {
      await using t = await clientsOf(server)
      await t.replay(...['done', 'waiting', 'done too'].map(body => ({ body })))
      await using worker = await t.join()
      await worker.ack(await nextJob(worker))
      await worker.nack(await nextJob(worker), { delayMs: HOUR_MS })
      await worker.ack(await nextJob(worker))
    }
    await first.stop()
    const saved = readFileSync(joinPath(first.storeDirectory, 'config', 'consumerOffset.json'), 'utf8')
    assert.match(saved, /"%RETRY%workers@workers":\s*\{\s*"?0"?:\s*1\s*\}/)

    await using _ = await NativeServer.start({ properties, replaces: first, storeDirectory: first.storeDirectory })
    await using t = await clientsOf(server)
    await t.replay({ body: 'later' })
    await using worker = await t.join()
    const later = await nextJob(worker)
    assert.equal(bodyOf(later), 'later')
    await worker.ack(later)
    assert.equal(Number((await t.admin.groups.lag(group)).lag), 1)
  })

  it('arrive although the group has left their topic', async () => {
    await using setup = await setUp(['Other'])
    await using t = await clientsOf(setup.server)
    await t.replay({ body: 'a' })
    await using worker = await setup.join(group, 'Other')
    assert.equal((await next(worker)).topic, topic)
  })
})

async function finishReplays(server: { nameServerAddress: string }): Promise<void> {
  await using t = await clientsOf(server)
  const bodies = numbered('job', 3)
  await t.replay(...bodies.map(body => ({ body })))
  await using worker = await t.join()
  for (const _ of bodies) await worker.ack(await nextJob(worker))
}

/** The earlier replays would come before a later one. */
async function assertNoneReturns(server: { nameServerAddress: string }): Promise<void> {
  await using t = await clientsOf(server)
  assert.equal(Number((await until('the lag is known', () => t.admin.groups.lag(group))).lag), 0)
  await t.replay({ body: 'later' })
  await using worker = await t.join()
  assert.equal(bodyOf(await nextJob(worker)), 'later')
}

describe('replayed jobs that were acknowledged', { concurrency: true }, () => {
  it('do not run again after a kill', async () => {
    const properties = { flushConsumerOffsetInterval: HOUR_MS, mappedFileSizeCommitLog: 8 * 1024 * 1024 }
    await using first = await NativeServer.start({ properties })
    const server = { nameServerAddress: first.nameServer }
    await finishReplays(server)
    await first.process.kill()
    await using _ = await NativeServer.start({ properties, replaces: first, storeDirectory: first.storeDirectory })
    await assertNoneReturns(server)
  })

  it('do not run again after a failover', async () => {
    await using cluster = await startCluster()
    await finishReplays(cluster)
    const master = await cluster.master()
    master.isolate()
    await master.stop()
    await cluster.master()
    await assertNoneReturns(cluster)
  })
})
