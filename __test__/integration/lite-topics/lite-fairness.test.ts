/** Tenants take turns, and the broker does their long waits. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { MAX_WAIT_MS, TICK_MS } from '../../../ts/consumer/pop/leases.js'
import type { LiteTopicListener, RPCHook, Server } from '../../../ts/index.js'
import { VirtualClock, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { LISTENER_FAILURE, OUTAGE, allow } from '../../support/background-errors.js'
import { startConsumer } from '../../support/checks/lite-consumers.js'
import { numbers, setUp, take } from '../../support/checks/lite-topics.js'
import { startBehindLink } from '../../support/servers/linked-server.js'
import { until } from '../../support/until.js'
import { GROUP_KINDS, startJobQueue } from '../helpers/job-queue.js'
import { LiteWorker } from '../helpers/lite-worker.js'
import { WITHOUT_TURNS } from '../helpers/without-turns.js'

const WILDCARD = { 'lite.sub.wildcard': 'true' }
const HOUR = 3_600_000

/** Counts the hand-backs that the broker has confirmed, and notes what each pop asks for. */
class Requests implements RPCHook {
  handBacks = 0
  /** The pops that ask for messages and do not wait for them. */
  shortPolls = 0
  readonly turnSizes: number[] = []

  readonly doBeforeRequest: RPCHook['doBeforeRequest'] = (_address, { code, extFields }) => {
    if (code !== RequestCode.POP_LITE_MESSAGE) return
    this.turnSizes.push(Number(extFields['maxPerName']))
    if (Number(extFields['pollTime']) === 0 && Number(extFields['maxMsgNum']) > 0) this.shortPolls++
  }

  readonly doAfterResponse: RPCHook['doAfterResponse'] = (_address, { extFields }) => {
    if (String(extFields['handsBack']) === 'true') this.handBacks++
  }
}

describe('fairness between lite topics', () => {
  const clock = new VirtualClock()
  let server: Server
  before(async () => void (server = await startServer({ clock })))
  after(() => server.shutdown())

  for (const [where, bound, hooked] of [
    ['', 70, {}],
    [' on a broker without turns', 200, { rpcHook: WITHOUT_TURNS }]
  ] as const) {
    it(`lets a newcomer start within ${bound} jobs of 50 busy tenants${where}`, async () => {
      await using t = await setUp(server)
      for (const tenant of numbers(50)) await t.send(tenant, ...numbers(40))
      const starts: string[] = []
      const options = { ...t.at, consumerGroup: await t.group(WILDCARD), consumeThreadMax: 10, ...hooked }
      await using _ = await startConsumer(options, async (_message, { liteTopic }) => {
        starts.push(liteTopic)
        await pause(50)
      })
      await until('the workers are busy', () => starts.length >= 20)
      await t.send('newcomer', 'job')
      const startsBefore = starts.length
      await until('its job has started', () => starts.includes('newcomer'))
      const overtaking = starts.indexOf('newcomer') - startsBefore
      assert.ok(overtaking <= bound, `${overtaking} jobs started before it`)
    })
  }

  it('ends the turn of a slow tenant that came after quick ones, and keeps its order and attempts', async () => {
    await using t = await setUp(server)
    await t.send('quick', ...numbers(500))
    const calls: string[] = []
    const options = { ...t.at, consumerGroup: await t.group(), consumeThreadMax: 1 }
    await using consumer = await startConsumer(options, async ({ body, reconsumeTimes }, { liteTopic }) => {
      calls.push(`${liteTopic} ${body} ${reconsumeTimes}`)
      if (liteTopic !== 'slow') return
      if (String(body) === '0') await t.send('other', 'job')
      await pause(50)
    })
    await t.send('slow', ...numbers(10))
    await consumer.subscribe(['quick', 'other'])
    await until('the quick ones are done', () => calls.length === 500)
    await consumer.subscribe('slow')
    await until('all are done', () => calls.length >= 511)
    const slow = numbers(10).map(body => `slow ${body} 0`)
    assert.deepEqual(calls.slice(500), [slow[0], 'other job 0', ...slow.slice(1)])
  })

  it('leaves a single quick stream its batches', async () => {
    await using t = await setUp(server)
    await t.send('a', ...numbers(3_200))
    const rpcHook = new Requests()
    let calls = 0
    await using _ = await startConsumer({ ...t.at, consumerGroup: await t.group(WILDCARD), rpcHook }, () => {
      calls++
    })
    await until('all are consumed', () => calls === 3_200)
    // Full batches take 100 pops. The first are smaller, and so are those after a stall of a busy machine.
    assert.ok(rpcHook.turnSizes.length <= 150, rpcHook.turnSizes.join())
  })

  it('runs a tenant while 10,000 others are suspended or failing, of which the member holds nothing', async () => {
    await using t = await setUp(server)
    const { topic } = t.at
    for (const body of numbers(2))
      await t.producer.sendBatch(numbers(10_000).map(liteTopic => ({ topic, liteTopic, body })))
    const [calls, rpcHook] = [new Array<string>(), new Requests()]
    const [retry, onError] = [{ backoff: HOUR }, allow(LISTENER_FAILURE)]
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), retry, onError, rpcHook }
    await using consumer = await startConsumer(options, (_message, context) => {
      calls.push(context.liteTopic)
      if (context.liteTopic === 'quiet') return
      if (Number(context.liteTopic) % 2 === 0) throw new Error('no good')
      context.suspend(HOUR)
    })
    await until('all wait in the broker', () => rpcHook.handBacks === 10_000, { timeoutMs: 120_000 })
    await t.send('quiet', 'job')
    await until('the other job has run', () => calls.includes('quiet'))
    // A shutdown hands back all that the member still holds.
    await consumer.shutdown()
    assert.deepEqual([calls.length, rpcHook.handBacks], [10_001, 10_000])
  })

  it('keeps order, attempts and failures through waits, each of which another member ends', async () => {
    await using t = await setUp(server)
    await t.send('a', ...numbers(40))
    const [calls, rpcHook] = [new Array<string>(), new Requests()]
    const outcomes = ['first', 'suspend', 'second', 'third']
    const [retry, onError] = [{ attempts: 3, backoff: HOUR }, allow(LISTENER_FAILURE)]
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), retry, onError, rpcHook }
    const listener: LiteTopicListener = ({ body, reconsumeTimes, failure }, context) => {
      calls.push(`${body} ${reconsumeTimes} ${failure?.message}`)
      if (String(body) !== '20') return
      const outcome = outcomes.shift()
      if (outcome !== 'suspend') throw new Error(outcome)
      context.suspend(HOUR)
    }
    for (const left of [3, 2, 1]) {
      const member = await startConsumer(options, listener)
      await until('the message has had its call', () => outcomes.length === left).finally(() => member.shutdown())
      clock.advance(HOUR)
    }
    await using last = await startConsumer(options, listener)
    await until('the last has come', () => calls.includes('39 0 undefined'))
    const plain = numbers(40).map(body => `${body} 0 undefined`)
    assert.deepEqual(calls, [...plain.slice(0, 21), '20 1 first', '20 1 first', '20 2 second', ...plain.slice(21)])
    const [letter] = await take(1, { ...t.at, topic: last.deadLetterTopic })
    assert.equal(letter?.failure?.message, 'third')
  })

  it('keeps a wait, with its attempt and failure, when the member is killed', async () => {
    await using t = await setUp(server)
    await t.send('a', 'fails', 'next')
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), retry: { backoff: HOUR } }
    await using killed = new LiteWorker({ ...options, invisibleTimeMs: 1_000 })
    await until('it has handed the batch back', () => killed.handBacks === 1)
    await killed.kill()
    const calls: string[] = []
    await using _ = await startConsumer(options, ({ body, reconsumeTimes, failure }) => {
      calls.push(`${body} ${reconsumeTimes} ${failure?.message}`)
    })
    clock.advance(HOUR / 2)
    for (const count of [1, 2]) {
      await t.send('b', 'other')
      await until('the other tenant has run', () => calls.length >= count)
    }
    assert.deepEqual(calls.splice(0), ['other 0 undefined', 'other 0 undefined'])
    clock.advance(HOUR / 2)
    await until('the wait is over', () => calls.length >= 2)
    assert.deepEqual(calls, ['fails 1 no good', 'next 0 undefined'])
  })

  it('leaves short waits to the member until they add up to more than a second', async () => {
    await using t = await setUp(server)
    await t.send('a', 'job')
    const rpcHook = new Requests()
    let calls = 0
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), rpcHook }
    await using _ = await startConsumer(options, (_message, context) => {
      calls++
      context.suspend(400)
    })
    await until('it is handed back', () => rpcHook.handBacks === 1)
    assert.equal(calls, 3)
  })

  it('ends a wait when a subscription moves the group', async () => {
    await using t = await setUp(server)
    await t.send('a', 'waits', 'next')
    const [calls, rpcHook] = [new Array<string>(), new Requests()]
    const options = { ...t.at, consumerGroup: await t.group(), rpcHook }
    await using consumer = await startConsumer(options, ({ body }, context) => {
      if (calls.push(String(body)) === 1) context.suspend(HOUR)
    })
    await consumer.subscribe('a')
    await until('it is handed back', () => rpcHook.handBacks === 1)
    await consumer.subscribe('a', { from: { offset: 1 } })
    await until('the next has come', () => calls.length === 2)
    assert.deepEqual(calls, ['waits', 'next'])
  })

  it('lets a newcomer start among tenants that keep suspending themselves briefly', async () => {
    await using t = await setUp(server)
    for (const tenant of numbers(50)) await t.send(tenant, 'job')
    const starts: string[] = []
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), consumeThreadMax: 2 }
    await using _ = await startConsumer(options, async (_message, context) => {
      starts.push(context.liteTopic)
      await pause(5)
      if (context.liteTopic !== 'newcomer') context.suspend(0)
    })
    await until('the workers are busy', () => starts.length >= 100)
    await t.send('newcomer', 'job')
    const startsBefore = starts.length
    await until('its job has started', () => starts.includes('newcomer'))
    assert.ok(starts.indexOf('newcomer') - startsBefore < 1_000)
  })

  it('ends the turn of a tenant that keeps suspending itself for no time, although workers are free', async () => {
    await using t = await setUp(server)
    await t.send('a', 'job')
    const rpcHook = new Requests()
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), rpcHook }
    await using _ = await startConsumer(options, async (_message, context) => {
      await pause(20)
      context.suspend(0)
    })
    await until('it is handed back', () => rpcHook.handBacks > 0)
  })

  it('repeats a hand-back that a reset has lost, so that the suspension uses no attempt', async () => {
    await using linked = await startBehindLink({})
    await using t = await setUp(linked.direct)
    await t.send('a', 'job')
    const attempts: number[] = []
    let resets = 0
    linked.onBrokerConnection(connection => {
      connection.up.onBytes = bytes => {
        if (bytes.includes('handsBack') && resets++ === 0) connection.reset()
        else connection.up.pass(bytes)
      }
    })
    const consumerGroup = await t.group(WILDCARD)
    const options = { ...t.at, namesrvAddr: linked.nameServerAddress, consumerGroup, onError: allow(OUTAGE) }
    await using _ = await startConsumer({ ...options, invisibleTimeMs: 5_000 }, ({ reconsumeTimes }, context) => {
      if (attempts.push(reconsumeTimes) === 1) context.suspend(1_001)
    })
    await until('it has run again', () => attempts.length === 2)
    assert.ok(resets > 0)
    assert.deepEqual(attempts, [0, 0])
  })

  it('keeps the back-off of a job that fails after its lite topic was given up', async () => {
    await using t = await setUp(server)
    await t.send('a', 'fails')
    const waits: number[] = []
    const rpcHook: RPCHook = {
      doBeforeRequest(_address, { extFields }) {
        if (String(extFields['handsBack']) === 'true') waits.push(Number(extFields['invisibleTime']))
      },
      doAfterResponse() {}
    }
    const [retry, onError] = [{ backoff: HOUR }, allow(LISTENER_FAILURE)]
    const options = { ...t.at, consumerGroup: await t.group(), retry, onError, rpcHook }
    await using consumer = await startConsumer(options, async () => {
      await consumer.unsubscribe('a')
      throw new Error('no good')
    })
    await consumer.subscribe('a')
    assert.deepEqual(await until('it is handed back', () => waits.length > 0 && waits), [HOUR])
  })
})

it('a member asks a broker alone only once for a hand-back, although the backlog lasts', async () => {
  await using queue = await startJobQueue(GROUP_KINDS['a lite group']!, { brokers: ['other'] })
  const jobs = numbers(40).map(tenant => `${tenant}a`)
  await queue.add(...jobs)
  const rpcHook = new Requests()
  // Both brokers respond to the first pops, and the only worker stays busy until the later turn has gone back.
  const run = () => (rpcHook.handBacks > 0 ? pause(5) : until('a turn is handed back', () => rpcHook.handBacks > 0))
  await queue.startWorker(run, { consumeThreadMax: 1, rpcHook })
  await until('all have run', () => queue.calls.length === jobs.length)
  const firstPops = 2
  assert.ok(rpcHook.shortPolls <= firstPops + rpcHook.handBacks, `${rpcHook.shortPolls} pops did not wait`)
})

describe('on a broker that counts a hand-back as an attempt', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  /** Makes this broker behave as Apache's, which ignores `suspend` for a lite topic. */
  class CountingHandBacks implements RPCHook {
    longPolls = 0
    turns = 0

    readonly doBeforeRequest: RPCHook['doBeforeRequest'] = (address, request) => {
      WITHOUT_TURNS.doBeforeRequest(address, request)
      delete request.extFields['suspend']
      if (Number(request.extFields['pollTime']) > 0) this.longPolls++
    }

    readonly doAfterResponse: RPCHook['doAfterResponse'] = (address, request, response) => {
      WITHOUT_TURNS.doAfterResponse(address, request, response)
      if (request.code === RequestCode.POP_LITE_MESSAGE && response.body.length > 0) this.turns++
    }
  }

  it('a busy member keeps the job that waits for its worker', async () => {
    await using t = await setUp(server)
    await t.send('waits', 'job')
    await t.send('slow', 'job')
    const attempts = new Set<number>()
    let [hasSlowRun, isFinished] = [false, false]
    const rpcHook = new CountingHandBacks()
    const options = { ...t.at, consumerGroup: await t.group(), consumeThreadMax: 1, rpcHook }
    await using consumer = await startConsumer(options, async ({ reconsumeTimes }, context) => {
      attempts.add(reconsumeTimes)
      if (context.liteTopic === 'slow') {
        await pause(MAX_WAIT_MS + 2 * TICK_MS)
        hasSlowRun = true
      } else if (hasSlowRun) isFinished = true
      else context.suspend(50)
    })
    await consumer.subscribe('waits')
    await until('it has suspended itself', () => attempts.size > 0)
    await consumer.subscribe('slow')
    await until('both have run', () => isFinished)
    assert.deepEqual([...attempts], [0])
  })

  it('a paused member keeps the job that its waiting pop has taken', async () => {
    await using t = await setUp(server)
    const [attempts, rpcHook] = [new Array<number>(), new CountingHandBacks()]
    const options = { ...t.at, consumerGroup: await t.group(WILDCARD), rpcHook }
    await using consumer = await startConsumer(options, ({ reconsumeTimes }) => void attempts.push(reconsumeTimes))
    await until('its pop waits', () => rpcHook.longPolls > 0)
    consumer.pause()
    await t.send('a', 'job')
    await until('the job has arrived', () => rpcHook.turns > 0)
    // That nothing goes back has no condition to wait for.
    await pause(2 * TICK_MS)
    consumer.resume()
    await until('it has run', () => attempts.length > 0)
    assert.deepEqual(attempts, [0])
  })
})
