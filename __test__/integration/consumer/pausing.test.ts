/** What stops listener calls: `pause()`, and a group that is disabled. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MessageExt, PushConsumerOptions, Server } from '../../../ts/index.js'
import { LiteTopicConsumer, PushConsumer, startServer } from '../../../ts/index.js'
import { threadHandler } from '../../../ts/threads/threads.js'
import { ACCESS_DENIED, LISTENER_FAILURE, NOT_FOUND, allow } from '../../support/background-errors.js'
import { numbers, setUp } from '../../support/checks/lite-topics.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

const COUNT = 24
const WORKERS = 2
const BACKOFF_MS = 10

type Handler = (message: MessageExt, context: object) => unknown
type Options = Partial<PushConsumerOptions>

interface Way {
  readonly options?: Options
  readonly orderly?: true | ((message: MessageExt) => string)
  readonly isLite?: true
}

const directory = new TemporaryDirectory()
const WAYS: Readonly<Record<string, Way>> = {
  concurrent: {},
  orderly: { orderly: true },
  'by key': { orderly: message => String(message.body) },
  broadcasting: { options: { messageModel: 'BROADCASTING', localOffsetStoreDir: directory.path } },
  'with a deserializer and a rate limit': {
    options: { deserializer: { deserialize: String }, rateLimit: { max: 4, intervalMs: 20 } }
  },
  POP: { options: { consumeMode: 'POP' } },
  'lite topics': { isLite: true }
}

let server: Server
before(async () => void (server = await startServer()))
after(async () => {
  await server.shutdown()
  directory[Symbol.dispose]()
})

/** A topic with a backlog, and a group for it. */
async function backlog(way: Way, count = COUNT) {
  const t = await setUp(server, way.isLite ? 'LITE' : 'NORMAL')
  const { namesrvAddr, topic } = t.at
  const consumerGroup = way.isLite ? await t.group({ 'lite.sub.wildcard': 'true' }) : `group-${topic}`
  async function send(bodies: readonly string[]): Promise<void> {
    for (const body of bodies) await t.producer.send({ topic, body, ...(way.isLite && { liteTopic: `${+body % 3}` }) })
  }
  await send(numbers(count))
  function consumer(handler: Handler, more: Pick<Options, 'retry' | 'consumeThreadMax'> = {}) {
    const common = {
      namesrvAddr,
      consumerGroup,
      consumeThreadMax: WORKERS,
      onError: allow(LISTENER_FAILURE, ACCESS_DENIED, NOT_FOUND),
      ...more
    }
    if (way.isLite) {
      const lite = new LiteTopicConsumer({ ...common, topic })
      lite.eachMessage(handler)
      return lite
    }
    const push = new PushConsumer({ ...common, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', ...way.options })
    if (way.orderly === undefined) push.subscribe(topic, '*', handler)
    else push.subscribe(topic, '*', handler, { orderly: way.orderly })
    return push
  }
  const enable = (consumeEnable: boolean) => t.admin.groups.update(consumerGroup, { consumeEnable })
  return { ...t, consumerGroup, consumer, send, enable }
}

/** A handler whose calls wait until they are let go. */
function blocking() {
  let open: () => void
  const opened = new Promise<void>(resolve => (open = resolve))
  const calls: string[] = []
  const handle: Handler = ({ body, reconsumeTimes }) => (calls.push(`${body} ${reconsumeTimes}`), opened)
  return { calls, handle, open: () => open() }
}

/**
 * Shows that a call would have started by now: another group, which begins only now, has made as many as `calls`. Its
 * first call fails if there are more calls than messages.
 */
async function untilAnotherGroupHasMade(way: Way, calls: number, messages = calls): Promise<void> {
  await using t = await backlog(way, messages)
  let made = 0
  const handle: Handler = () => assert.ok(made++ >= calls - messages, 'planned failure')
  await using consumer = t.consumer(handle, { retry: { backoff: BACKOFF_MS } })
  await consumer.start()
  await until('the other group has finished', () => made >= calls)
}

const firstAttempts = (count = COUNT): string[] =>
  numbers(count)
    .map(n => `${n} 0`)
    .sort()

for (const [name, way] of Object.entries(WAYS)) {
  describe(name, { concurrency: true }, () => {
    it('starts no call between pause() and resume(), and says so in its health', async () => {
      await using t = await backlog(way)
      const { calls, handle, open } = blocking()
      await using consumer = t.consumer(handle)
      await consumer.start()
      await until('all workers are busy', () => calls.length === WORKERS)
      consumer.pause()
      open()
      await untilAnotherGroupHasMade(way, COUNT)
      const { paused, healthy, queues } = await consumer.health()
      assert.deepEqual([calls.length, consumer.paused, paused, healthy], [WORKERS, true, true, true])
      const own = queues.filter(({ messageQueue }) => messageQueue.topic === t.at.topic)
      assert.deepEqual(new Set(own.map(({ heldUpBy }) => heldUpBy)), new Set(way.isLite ? [] : ['suspended']))
      consumer.resume()
      await until('all have come', () => calls.length >= COUNT)
      assert.deepEqual(calls.sort(), firstAttempts())
      assert.deepEqual([consumer.paused, (await consumer.health()).paused], [false, undefined])
    })

    it('leaves what has not started to its successor, when it shuts down while paused', async () => {
      await using t = await backlog(way)
      const calls: string[] = []
      const record: Handler = ({ body, reconsumeTimes }) => void calls.push(`${body} ${reconsumeTimes}`)
      await using first = t.consumer((message, context) => (first.pause(), record(message, context)))
      await first.start()
      await until('it has paused', () => first.paused)
      await first.shutdown()
      assert.equal(calls.length, 1)
      await using second = t.consumer(record)
      await second.start()
      await until('all have come', () => new Set(calls).size >= COUNT)
      assert.deepEqual([...new Set(calls)].sort(), firstAttempts())
    })

    it('stops its calls while its group is disabled', async () => {
      await using t = await backlog(way, 200)
      const calls: string[] = []
      let callMs = 200
      await using consumer = t.consumer(({ body, reconsumeTimes }) => {
        calls.push(`${body} ${reconsumeTimes}`)
        return sleep(callMs)
      })
      await consumer.start()
      await until('it works', () => calls.length > 0)
      await t.enable(false)
      await until('its calls stop', async () => calls.length === (await sleep(3 * callMs), calls.length), {
        everyMs: 1
      })
      const stoppedAt = calls.length
      assert.ok(stoppedAt < 50, `${stoppedAt} calls`)
      assert.equal((await consumer.health()).healthy, false)
      callMs = 0
      await t.enable(true)
      await until('all have come', () => calls.length >= 200)
      assert.deepEqual(calls.sort(), firstAttempts(200))
    })

    if (way.orderly !== undefined || way.isLite) {
      it('holds back a retry that becomes due while it is paused', async () => {
        await using t = await backlog(way, 1)
        const attempts: number[] = []
        const failOnce: Handler = ({ reconsumeTimes }) => {
          if (attempts.push(reconsumeTimes) > 1) return
          consumer.pause()
          throw new Error('the database is down')
        }
        await using consumer: PushConsumer | LiteTopicConsumer = t.consumer(failOnce, {
          retry: { backoff: BACKOFF_MS }
        })
        await consumer.start()
        await until('it has paused', () => consumer.paused)
        await untilAnotherGroupHasMade(way, 2, 1)
        assert.deepEqual(attempts, [0])
        consumer.resume()
        await until('the retry', () => attempts.length === 2)
        assert.deepEqual(attempts, [0, 1])
      })
    }
  })
}

describe('a paused consumer', () => {
  it('can start that way', async () => {
    await using t = await backlog({})
    let calls = 0
    await using consumer = t.consumer(() => void calls++)
    consumer.pause()
    consumer.resume()
    consumer.pause()
    await consumer.start()
    await until('it has its queues', async () => (await consumer.health()).lag === COUNT)
    assert.equal(calls, 0)
    consumer.resume()
    await until('all have come', () => calls === COUNT)
  })

  it('starts no job that waits for a thread', async () => {
    const module = join(directory.path, 'job.mjs')
    writeFileSync(module, 'export default () => undefined')
    const inThread = threadHandler(module, { threads: 1 })
    await using t = await backlog({}, 4)
    let [calls, jobs] = [0, 0]
    const handle: Handler = async (message, context) => {
      const job = inThread(message, context)
      if (++calls === 4) consumer.pause()
      await job
      jobs++
    }
    await using consumer: PushConsumer | LiteTopicConsumer = t.consumer(handle, { consumeThreadMax: 4 })
    await consumer.start()
    await until('the running job has ended', () => consumer.paused && jobs > 0)
    // The thread would take the waiting jobs before those of a group that begins later.
    await using other = await backlog({}, 1)
    let isMarked = false
    await using marker = other.consumer(async (message, context) => {
      await inThread(message, context)
      isMarked = true
    })
    await marker.start()
    await until("the thread has run the other group's job", () => isMarked)
    assert.equal(jobs, 1)
    consumer.resume()
    await until('the others have run', () => jobs === 4)
  })

  it("does not replace a subclass's own field", () => {
    const consumer = new PushConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup: 'own' })
    Object.assign(consumer, { paused: 'mine' })
    assert.equal(consumer.paused, 'mine')
  })
})

it('a lite group that is deleted under a busy member does not come back as an ordinary one', async () => {
  await using t = await backlog({ isLite: true })
  const { calls, handle, open } = blocking()
  await using consumer = t.consumer(handle)
  await consumer.start()
  await until('all workers are busy', () => calls.length === WORKERS)
  await t.admin.groups.delete(t.consumerGroup)
  await until('the member has asked about its group', async () =>
    (await t.admin.groups.list()).includes(t.consumerGroup)
  ).finally(open)
  assert.ok(consumer instanceof LiteTopicConsumer)
  await consumer.subscribe('0')
  await t.send(['99'])
  await until('it gets new messages', () => calls.includes('99 0'), { timeoutMs: 20_000 })
})
