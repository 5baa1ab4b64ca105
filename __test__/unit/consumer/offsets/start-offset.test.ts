import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { readPushConsumerOptions } from '../../../../ts/consumer/config/options.js'
import { RemoteBrokerOffsetStore } from '../../../../ts/consumer/offsets/broker-store.js'
import { StartOffset } from '../../../../ts/consumer/offsets/start-offset.js'
import { TimeoutError } from '../../../../ts/errors.js'
import { MessageQueue } from '../../../../ts/message/message-queue.js'
import { RequestCode, ResponseCode } from '../../../../ts/remoting/request-code.js'
import { type FakeAnswer, FakeRemoting, registryOf } from '../../../support/fakes/fake-remoting.js'
import { withEndlessSlices } from '../../helpers/mock-timers.js'
import { ScriptedQueue, jsonResponse } from '../../helpers/scripted-queue.js'

withEndlessSlices()

describe('a new group that begins at the end', () => {
  it('gets the first message of an empty queue that comes while it asks where to begin', async () => {
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => {
      remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ extFields: { offset: '0' } }))
      return { code: ResponseCode.QUERY_NOT_FOUND }
    })
    remoting.answers.set(RequestCode.GET_MAX_OFFSET, () => ({ extFields: { offset: '1' } }))
    const config = readPushConsumerOptions({ namesrvAddr: 'n:1', consumerGroup: 'cg' })
    const instance = registryOf(remoting).getOrCreate(config, true)
    const offsets = new RemoteBrokerOffsetStore(instance, 'cg', assert.fail)
    const start = new StartOffset(instance, config, offsets, { retryTopic: '%RETRY%cg', report: assert.fail })
    assert.equal(await start.find(new MessageQueue('T', 'a', 0)), 0)
  })
})

for (const explicitCommit of [false, true]) {
  it(`a note's earlier time gives way only for a program that has never committed: ${explicitCommit}`, async () => {
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1, b: 1 } })
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, ({ extFields }) =>
      Number(extFields['queueId']) === 2e9 ? { extFields: { offset: '1000' } } : { code: ResponseCode.QUERY_NOT_FOUND }
    )
    remoting.answers.set(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, ({ extFields }) => ({
      extFields: { offset: String(extFields['timestamp']) }
    }))
    const from = { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP', consumeTimestamp: 5_000 } as const
    const config = readPushConsumerOptions({ namesrvAddr: 'n:1', consumerGroup: 'cg', ...from })
    const instance = registryOf(remoting).getOrCreate(config, true)
    await instance.updateTopicRoute('T')
    const offsets = new RemoteBrokerOffsetStore(instance, 'cg', assert.fail)
    const start = new StartOffset(instance, config, offsets, {
      retryTopic: '%RETRY%cg',
      report: assert.fail,
      explicitCommit
    })
    assert.equal(await start.find(new MessageQueue('T', 'a', 0)), explicitCommit ? 5_000 : 1_000)
  })
}

describe('a queue of master b without an offset, in a topic with 500 queues on each of two masters', () => {
  const NOT_FOUND = { code: ResponseCode.QUERY_NOT_FOUND }
  const [BEGINNING, END] = [10, 90]

  async function scene(ofA: () => FakeAnswer | Promise<FakeAnswer>) {
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 500, b: 500 } })
    remoting.answers.set(RequestCode.GET_MIN_OFFSET, () => ({ extFields: { offset: String(BEGINNING) } }))
    for (const code of [RequestCode.GET_MAX_OFFSET, RequestCode.SEARCH_OFFSET_BY_TIMESTAMP]) {
      remoting.answers.set(code, () => ({ extFields: { offset: String(END) } }))
    }
    const config = readPushConsumerOptions({ namesrvAddr: 'n:1', consumerGroup: 'cg' })
    const instance = registryOf(remoting).getOrCreate(config, true)
    await instance.updateTopicRoute('T')
    const addressOfA = instance.routes.masterAddress('a')
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, ({ address }) =>
      address === addressOfA ? ofA() : NOT_FOUND
    )
    const reports: string[] = []
    const report = (error: Error, doing: string): void => void reports.push(`${doing}: ${error.message}`)
    const offsets = new RemoteBrokerOffsetStore(instance, 'cg', report)
    Object.assign(offsets, { pinningMs: 0 })
    const start = new StartOffset(instance, config, offsets, { retryTopic: '%RETRY%cg', report })
    const route = instance.routes.get('T')!
    const leaveRoute = (isOverdue: boolean): void => {
      const absent = [{ queues: route.queueDatas[0]!, absentMs: 0, isOverdue }]
      instance.routes.put('T', { ...route, queueDatas: route.queueDatas.slice(1), absent })
    }
    return { reports, leaveRoute, find: (queueId: number) => start.find(new MessageQueue('T', 'b', queueId)) }
  }

  it('starts at its beginning if a has an offset, which takes two requests to a for all queues', async () => {
    let requests = 0
    const { find } = await scene(() => (requests++, { version: 500, extFields: { offset: '0' } }))
    assert.deepEqual([await Promise.all([0, 1, 2].map(find)), requests], [[BEGINNING, BEGINNING, BEGINNING], 2])
  })

  it('starts at its end if a has none', async () => {
    assert.equal(await (await scene(() => NOT_FOUND)).find(0), END)
  })

  it('starts at its end if a is a 4.x broker that returns 0 for its young queues', async () => {
    assert.equal(await (await scene(() => ({ version: 407, extFields: { offset: '0' } }))).find(0), END)
  })

  for (const [what, answer, expected] of [
    ['its end', NOT_FOUND, END],
    ['its beginning', { version: 500, extFields: { offset: '0' } }, BEGINNING]
  ] as const) {
    it(`has no start while a does not respond, and then starts at ${what}`, async () => {
      let ofA: FakeAnswer = new TimeoutError('no response', 5_000)
      const { find } = await scene(() => ofA)
      await assert.rejects(find(0), /^RouteError: broker a has not told whether the group has offsets in topic T/)
      ofA = answer
      assert.equal(await find(0), expected)
    })
  }

  it('waits for a that has left the route, until that is overdue, which is reported', async () => {
    const { find, leaveRoute, reports } = await scene(() => new TimeoutError('no response', 5_000))
    leaveRoute(false)
    await assert.rejects(find(0), /broker a has not told/)
    leaveRoute(true)
    assert.equal(await find(0), END)
    assert.match(reports.join(), /broker a has been away for too long to wait for, so the group starts as a new one/)
  })

  it('starts at its beginning if a refuses to tell, which is reported', async () => {
    const { find, reports } = await scene(() => ({ code: ResponseCode.NO_PERMISSION }))
    assert.equal(await find(0), BEGINNING)
    assert.match(reports.join(), /^asking broker a whether the group is new to T; .* from their beginning: /)
  })
})

describe('a group that begins at a time, on a 4.x broker that returns offset 0', () => {
  for (const [what, offsetTable, expected] of [
    ['begins at that time if it is new', {}, 33],
    ['keeps a 0 that is really stored', { 'T@cg': { 0: 0 } }, 0]
  ] as const) {
    it(what, async t => {
      await using queue = new ScriptedQueue(t, { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP' })
      const { answers } = queue.remoting
      answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ version: 407, extFields: { offset: '0' } }))
      answers.set(RequestCode.GET_ALL_CONSUMER_OFFSET, () => jsonResponse({ offsetTable }))
      answers.set(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, () => ({ extFields: { offset: '33' } }))
      await queue.start()
      assert.equal(queue.pulledOffset, expected)
    })
  }
})
