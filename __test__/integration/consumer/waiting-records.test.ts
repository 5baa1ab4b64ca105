/** A backlog's records wait in the addon, where the garbage collector does not see them. None is lost, and none stays. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { after, afterEach, before, describe, it } from 'node:test'
import { Worker } from 'node:worker_threads'
import { LitePullConsumer, type MessageExt, PushConsumer, type PushConsumerOptions } from '../../../ts/index.js'
import { ADDON, untilNothingWaits, waitingBodies } from '../../support/addon.js'
import '../../support/background-errors.js'
import { range } from '../../support/fakes/records.js'
import { FROM_FIRST, setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

const TOPIC = 'Backlog'
const COUNT = 600
const BODY_BYTES = 8 * 1024
const CHUNK_BYTES = 64 * 1024
const ALL = range(0, COUNT)
/** Every third is compressed. Their size is far above that of the other parts of a record. */
const BODIES = ALL.map(n => (n % 3 === 0 ? Buffer.alloc(BODY_BYTES, n) : randomBytes(BODY_BYTES)))
const tagOf = (n: number): string => (n % 5 === 0 ? 'rare' : 'usual')

let setup: Awaited<ReturnType<typeof setUp>>
let groups = 0

before(async () => {
  setup = await setUp([TOPIC])
  for (const n of ALL) await setup.producer.send({ topic: TOPIC, body: BODIES[n]!, tags: tagOf(n) })
})
afterEach(untilNothingWaits)
after(() => setup[Symbol.asyncDispose]())

const newGroup = () => ({ namesrvAddr: setup.server.nameServerAddress, consumerGroup: `g${++groups}`, ...FROM_FIRST })
const untilChunksWait = (count = 10) => until(`${count} chunks wait`, () => waitingBodies() >= count)

/** The number of a message, if it is as it was sent, and otherwise −1. */
function numberOf({ queueOffsetNumber: n, body, tags, topic }: MessageExt): number {
  return body.equals(BODIES[n]!) && tags === tagOf(n) && topic === TOPIC ? n : -1
}

/** A consumer whose only call waits for `goOn()`. */
async function heldUp(options: Partial<PushConsumerOptions> = {}, filter = '*', orderly = false) {
  const consumer = new PushConsumer({ ...newGroup(), consumeThreadMax: 1, ...options })
  const received: number[] = []
  let goOn!: () => void
  const mayGoOn = new Promise<void>(resolve => (goOn = resolve))
  async function handler(message: MessageExt, { signal }: { signal: AbortSignal }): Promise<void> {
    signal.addEventListener('abort', goOn)
    await mayGoOn
    received.push(numberOf(message))
  }
  if (orderly) consumer.subscribe(TOPIC, filter, handler, { orderly })
  else consumer.subscribe(TOPIC, filter, handler)
  await consumer.start()
  return {
    consumer,
    received,
    goOn,
    async assertReceives(numbers: readonly number[]) {
      goOn()
      await until('all are received', () => received.length >= numbers.length)
      assert.deepEqual(received, numbers)
      // The consumer still runs, and the body of any response counts until JavaScript has fetched it.
      await untilNothingWaits()
    },
    [Symbol.asyncDispose]: () => consumer.shutdown()
  }
}

describe('the records of a backlog', () => {
  it('wait in the addon until they are due, and then arrive whole and in order', async () => {
    await using held = await heldUp()
    await untilChunksWait((COUNT * BODY_BYTES) / CHUNK_BYTES - 10)
    await held.assertReceives(ALL)
  })

  it('wait there also for a handler that gets each queue in order', async () => {
    await using held = await heldUp({}, '*', true)
    await untilChunksWait((COUNT * BODY_BYTES) / CHUNK_BYTES - 10)
    await held.assertReceives(ALL)
  })

  it('keep their offsets if a filter leaves gaps', async () => {
    const consumerGroup = 'filtered'
    await using held = await heldUp({ consumerGroup }, 'rare')
    await untilChunksWait()
    await held.assertReceives(ALL.filter(n => tagOf(n) === 'rare'))
    await held.consumer.shutdown()
    assert.equal(await setup.lagOf(consumerGroup), 0)
  })

  it('wait there also with RPC hooks', async () => {
    await using held = await heldUp({ rpcHook: [{ doBeforeRequest() {}, doAfterResponse() {} }] })
    await untilChunksWait()
    await held.assertReceives(ALL)
  })

  it('outlast a pause', async () => {
    await using held = await heldUp()
    await untilChunksWait()
    held.consumer.pause()
    held.goOn()
    await until('the call has ended', () => held.received.length === 1)
    assert.ok(waitingBodies() >= 10)
    held.consumer.resume()
    await held.assertReceives(ALL)
  })

  it('outlast a panic that replaces the connections', { skip: ADDON.injectPanic === undefined }, async () => {
    const errors: Error[] = []
    await using held = await heldUp({ onError: error => errors.push(error) })
    await untilChunksWait()
    ADDON.injectPanic!('response')
    await until('the pull has failed', () => errors.some(({ message }) => message.includes('injected')))
    await held.assertReceives(ALL)
  })

  it('are freed when their queue is dropped', async () => {
    await using held = await heldUp()
    await untilChunksWait()
    held.consumer.unsubscribe(TOPIC)
    await untilNothingWaits()
  })

  it('are freed by a shutdown, and the next member gets them', async () => {
    const consumerGroup = 'successors'
    await using first = await heldUp({ consumerGroup })
    await untilChunksWait()
    await first.consumer.shutdown()
    await untilNothingWaits()
    await using second = await heldUp({ consumerGroup })
    await second.assertReceives(ALL.slice(first.received.length))
  })

  it('are freed by a seek', async () => {
    await using consumer = new LitePullConsumer(newGroup())
    consumer.subscribe(TOPIC)
    await consumer.start()
    await untilChunksWait()
    await consumer.seek((await consumer.fetchMessageQueues(TOPIC))[0]!, COUNT - 1)
    assert.deepEqual((await consumer.poll(30_000)).map(numberOf), [COUNT - 1])
    await consumer.commit()
    await untilNothingWaits()
  })

  it('are freed when their worker thread is terminated', async t => {
    const program = `
      const { PushConsumer } = require(${JSON.stringify(join(__dirname, '../../../ts/index.js'))})
      const consumer = new PushConsumer(${JSON.stringify(newGroup())})
      consumer.subscribe('${TOPIC}', '*', () => new Promise(() => {}))
      consumer.start()`
    const worker = new Worker(program, { eval: true })
    t.after(() => worker.terminate())
    await Promise.race([untilChunksWait(), once(worker, 'exit')])
    await worker.terminate()
    await untilNothingWaits()
  })

  const LIMITS: Readonly<Record<string, [Partial<PushConsumerOptions>, number]>> = {
    // The pull that passes this limit asks for 32 messages.
    pullThresholdForQueue: [{ pullThresholdForQueue: 96 }, (96 + 32) * BODY_BYTES],
    pullThresholdSizeForQueue: [{ pullThresholdSizeForQueue: 1 }, 1024 * 1024 + CHUNK_BYTES],
    pullThresholdSizeForTopic: [{ pullThresholdSizeForTopic: 1 }, 1024 * 1024 + CHUNK_BYTES]
  }
  for (const [name, [options, mostBytes]] of Object.entries(LIMITS)) {
    it(`count against ${name}`, async () => {
      let pulledTo = 0
      let isFull = false
      const rpcHook: PushConsumerOptions['rpcHook'] = [
        {
          // A full queue sends only probes, which ask for one byte.
          doBeforeRequest: (_, { extFields }) => void (isFull ||= pulledTo > 0 && extFields['maxMsgBytes'] === 1),
          doAfterResponse(_, request, { extFields }) {
            if (request.extFields['topic'] !== TOPIC) return
            pulledTo = Math.max(pulledTo, Number(extFields['nextBeginOffset'] ?? 0))
          }
        }
      ]
      await using held = await heldUp({ ...options, rpcHook })
      await until('the queue is full', () => isFull || pulledTo === COUNT)
      assert.ok(waitingBodies() > 0)
      assert.ok(pulledTo * BODY_BYTES <= mostBytes, `${pulledTo} messages were pulled`)
      await held.assertReceives(ALL)
    })
  }
})
