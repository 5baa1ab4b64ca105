/** What a consumer owes the application that it runs in: turns of the event loop, a bounded memory, and clean async contexts. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { mustYield } from '../../../ts/event-loop.js'
import {
  Admin,
  type MessageExt,
  MessageStore,
  PushConsumer,
  type Server,
  SimpleConsumer,
  compressBody,
  startServer
} from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'
import { type Backlog, CONCURRENCY, type Handler, LIMIT_MIB, WAYS } from '../helpers/ways-to-receive.js'

const MIB = 1024 * 1024
const COUNT = 96
const LITE_TOPICS = ['a', 'b']
const ZSTD_FLAGS = 0x201
const CALL_MS = 2
/** Two slices of 3 ms and the calls that pass their ends, and the two messages that a stream reads ahead. */
const MOST_CALLS_IN_A_TURN = 8

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc') as () => void
const { setInterval, clearInterval } = globalThis
const cell = new Int32Array(new SharedArrayBuffer(4))
const block = (ms: number): void => void Atomics.wait(cell, 0, 0, ms)
const bodyOf = (n: number, bytes: number) => Buffer.alloc(bytes, `${n},`)

const directory = new TemporaryDirectory()
let server: Server
const backlogs = new Map<string, Backlog>()

async function fill(topic: string, bytes: number, { isLite = false, queues = 4 } = {}): Promise<void> {
  const namesrvAddr = server.nameServerAddress
  await using admin = new Admin({ namesrvAddr })
  await admin.start()
  const attributes = isLite ? { 'message.type': 'LITE' } : {}
  await admin.topics.create(topic, { readQueueNums: queues, writeQueueNums: queues, attributes })
  await using producer = await startProducer(server, { compressType: 'ZSTD', compressLevel: 1, sendMsgTimeout: 30_000 })
  await using store = await MessageStore.open({ directory: join(directory.path, topic) })
  for (let n = 0; n < COUNT; n++) {
    const body = bodyOf(n, bytes)
    await producer.send({ topic, body, ...(isLite && { liteTopic: LITE_TOPICS[n % LITE_TOPICS.length] }) })
    await store.put({ topic, body: compressBody('ZSTD', body, 1), sysFlag: ZSTD_FLAGS })
  }
  backlogs.set(topic, { namesrvAddr, topic, directory: store.directory, liteTopics: LITE_TOPICS })
}

/** Passes a backlog to the handler, and checks that each message arrives once and whole. */
async function drain(name: string, size: 'Small' | 'Large' | 'Spread', handle: Handler): Promise<void> {
  const way = WAYS[name]!
  const ending = new AbortController()
  const numbers: number[] = []
  const counting: Handler = async message => {
    await handle(message)
    const n = Number.parseInt(message.body.toString('latin1', 0, 4))
    numbers.push(message.body.equals(bodyOf(n, message.bodyLength)) ? n : NaN)
    if (numbers.length === COUNT) ending.abort()
  }
  await way.receive(backlogs.get(way.isLite ? `${size}Lite` : size)!, counting, ending.signal)
  assert.deepEqual(
    numbers.toSorted((a, b) => a - b),
    [...Array(COUNT).keys()]
  )
}

/** Counts calls that block, between two runs of a timer. */
function watchTurns() {
  let inTurn = 0
  const timer = setInterval(() => (inTurn = 0), 1)
  const watch = {
    most: 0,
    call(): void {
      block(CALL_MS)
      watch.most = Math.max(watch.most, ++inTurn)
    },
    [Symbol.dispose]: () => clearInterval(timer)
  }
  return watch
}

async function heldMib(): Promise<number> {
  // The second collection finds what the first one's finalizers have let go.
  gc()
  await nextTurn()
  gc()
  return process.memoryUsage().external / MIB
}

/** By how many MiB the buffers of the process grow while the first call is slow. */
async function growthOf(name: string, size: 'Large' | 'Spread'): Promise<number> {
  const base = await heldMib()
  let held: Promise<number> | undefined
  await drain(name, size, async () => void (await (held ??= pause(300).then(heldMib))))
  return (await held!) - base
}

function consumerOf(consumerGroup: string, options = {}): PushConsumer {
  const namesrvAddr = server.nameServerAddress
  return new PushConsumer({ namesrvAddr, consumerGroup, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', ...options })
}

before(async () => {
  server = await startServer()
  await fill('Small', 200)
  await fill('SmallLite', 200, { isLite: true })
  await fill('Large', MIB)
  await fill('LargeLite', MIB, { isLite: true })
  await fill('Spread', MIB, { queues: 48 })
})

after(async () => {
  await server.shutdown()
  directory[Symbol.dispose]()
})

for (const [name, { isListener }] of Object.entries(WAYS)) {
  describe(name, () => {
    it('gives the event loop its turn between calls that do no I/O, also under fake timers', async t => {
      using turns = watchTurns()
      t.mock.timers.enable()
      await drain(name, 'Small', turns.call)
      assert.ok(turns.most <= MOST_CALLS_IN_A_TURN, `${turns.most} calls in a row`)
    })

    it('gives the event loop its turn between calls that compute after an await', async () => {
      using turns = watchTurns()
      await drain(name, 'Small', async () => {
        for (let hops = 0; hops < 5; hops++) await Promise.resolve()
        turns.call()
      })
      assert.ok(turns.most <= MOST_CALLS_IN_A_TURN, `${turns.most} calls in a row`)
    })

    it(`holds only a part of ${COUNT} MiB that were compressed`, async () => {
      const grown = await growthOf(name, 'Large')
      assert.ok(grown < COUNT / 3, `${Math.round(grown)} MiB`)
    })

    it('gives out bodies that take no other message to a worker thread', async () => {
      const sizes: number[] = []
      await drain(name, 'Large', ({ body }) => void sizes.push(structuredClone(body).buffer.byteLength))
      assert.ok(Math.max(...sizes) < 2 * MIB, `${Math.max(...sizes)} bytes`)
    })

    it(isListener ? 'begins each call in the context of the start' : "keeps the application's context", async () => {
      const context = new AsyncLocalStorage<string>()
      const seen = new Set<string | undefined>()
      await context.run('start', drain, name, 'Small', message => {
        seen.add(context.getStore())
        block(1)
        if (isListener) context.enterWith(message.msgId)
      })
      context.disable()
      assert.deepEqual([...seen], ['start'])
    })
  })
}

describe('a push consumer', () => {
  it('keeps to its limit if each of many queues has a message that is larger than its share', async () => {
    const grown = await growthOf('a listener', 'Spread')
    assert.ok(grown > 1 && grown < LIMIT_MIB + CONCURRENCY + 4, `${Math.round(grown)} MiB`)
  })

  it('gets messages that are larger than its whole limit', async () => {
    await using consumer = consumerOf('tight', { pullThresholdSizeForTopic: 1 })
    let count = 0
    consumer.subscribe('Large', '*', () => void count++)
    await consumer.start()
    await until('all have arrived', () => count === COUNT)
  })

  it('goes on with the other queues while a failing message takes its whole limit', async () => {
    await using consumer = consumerOf('stuck', { pullThresholdSizeForTopic: 1, onError: allow(LISTENER_FAILURE) })
    let count = 0
    const handle = ({ queueId }: MessageExt): void => {
      if (queueId === 0) throw new Error('stuck')
      count++
    }
    consumer.subscribe('Large', '*', handle, { orderly: true })
    await consumer.start()
    await until('three of four queues are consumed', () => count === (COUNT / 4) * 3)
  })

  it('goes on with the other messages of a queue while a slow one keeps its response', async () => {
    await using consumer = consumerOf('slow', { pullThresholdSizeForQueue: 4 })
    let count = 0
    consumer.subscribe('Large', '*', async (_message, { signal }) => {
      if (count++ === 0) await once(signal, 'abort')
    })
    await consumer.start()
    await until('all have arrived', () => count === COUNT)
  })

  for (const consumeMode of ['PULL', 'POP']) {
    it(`gives the event loop its turn within a slow deserializer, and keeps batches whole, in ${consumeMode} mode`, async () => {
      using turns = watchTurns()
      const options = { consumeMode, consumeMessageBatchMaxSize: 8, deserializer: { deserialize: turns.call } }
      await using consumer = consumerOf(`typed-${consumeMode}`, options)
      const sizes: number[] = []
      consumer.subscribe('Small')
      consumer.registerMessageListener(messages => void sizes.push(messages.length))
      await consumer.start()
      await until('all have arrived', () => sizes.reduce((sum, size) => sum + size, 0) === COUNT)
      assert.ok(turns.most <= MOST_CALLS_IN_A_TURN, `${turns.most} calls in a row`)
      assert.ok(sizes.length <= COUNT / 4, `batches of ${sizes.join()}`)
    })
  }

  it('gives the event loop its turn between calls of a key function, and each its own context', async () => {
    using turns = watchTurns()
    const context = new AsyncLocalStorage<string>()
    const seen: (string | undefined)[] = []
    function orderly({ msgId }: MessageExt): string {
      seen.push(context.getStore())
      context.enterWith(msgId)
      turns.call()
      return 'one'
    }
    await using consumer = consumerOf('keyed')
    const offsets: number[] = []
    consumer.subscribe('Small', '*', each => void offsets.push(each.queueId * COUNT + each.queueOffsetNumber), {
      orderly
    })
    await context.run('start', () => consumer.start())
    await until('all have arrived', () => offsets.length === COUNT)
    context.disable()
    assert.deepEqual([...new Set(seen)], ['start'])
    assert.ok(turns.most <= MOST_CALLS_IN_A_TURN, `${turns.most} calls in a row`)
    const ofFirstQueue = offsets.filter(offset => offset < COUNT)
    assert.deepEqual(ofFirstQueue, [...ofFirstQueue.keys()])
  })

  for (const options of [{ pullThresholdSizeForTopic: LIMIT_MIB }, { consumeMode: 'POP' }]) {
    it(`inflates only what it has room for when many idle queues wake together, with ${Object.keys(options)}`, async () => {
      const topics = Array.from({ length: 32 }, (_, n) => `Idle-${Object.keys(options)}-${n}`)
      await using producer = await startProducer(server, { compressType: 'ZSTD', compressLevel: 1 })
      for (const topic of topics) await producer.createTopic('TBW102', topic, 1)
      await using consumer = consumerOf(topics[0]!, { ...options, consumeThreadMax: 2 })
      const whole: string[] = []
      let held: Promise<number> | undefined
      const body = bodyOf(1, MIB)
      for (const topic of topics) {
        consumer.subscribe(topic, '*', async message => {
          if (message.bodyLength > 1) await (held ??= pause(500).then(heldMib))
          if (message.bodyLength === 1 || message.body.equals(body)) whole.push(`${topic} ${message.reconsumeTimes}`)
        })
      }
      await consumer.start()
      for (const topic of topics) await producer.send({ topic, body: 'x' })
      await until('every queue is read', () => whole.length === topics.length)
      const base = await heldMib()
      await Promise.all(topics.map(topic => producer.send({ topic, body }, { timeoutMs: 30_000 })))
      await until('all have arrived', () => whole.length === 2 * topics.length)
      assert.deepEqual(new Set(whole), new Set(topics.map(topic => `${topic} 0`)))
      const grown = (await held!) - base
      assert.ok(grown < 16, `${Math.round(grown)} MiB`)
    })
  }

  it('clones a body as the listener has changed it', async () => {
    await using consumer = consumerOf('editing')
    const clones: string[] = []
    consumer.subscribe('Small', '*', message => void clones.push((message.body.fill('*'), `${message.clone().body}`)))
    await consumer.start()
    await until('all have arrived', () => clones.length === COUNT)
    assert.deepEqual(new Set(clones), new Set(['*'.repeat(200)]))
  })

  it('starts a lazy result in the context that its call has set', async () => {
    const context = new AsyncLocalStorage<string>()
    await using consumer = consumerOf('lazy')
    const matches: boolean[] = []
    consumer.subscribe('Small', '*', ({ msgId }) => {
      context.enterWith(msgId)
      // oxlint-disable-next-line unicorn/no-thenable -- a lazy thenable is what this test is about
      return { then: (resolve: () => void) => void (matches.push(context.getStore() === msgId), resolve()) }
    })
    await consumer.start()
    await until('all have arrived', () => matches.length === COUNT)
    context.disable()
    assert.deepEqual(new Set(matches), new Set([true]))
  })

  it('does not starve another one that has a backlog too', async () => {
    const calls: string[] = []
    await using first = consumerOf('first')
    await using second = consumerOf('second')
    for (const consumer of [first, second]) {
      consumer.subscribe('Small', '*', () => void (calls.push(consumer.options.consumerGroup), block(10)))
    }
    await Promise.all([first.start(), second.start()])
    await until('all have arrived', () => calls.length === 2 * COUNT)
    const switches = calls.filter((group, at) => at > 0 && group !== calls[at - 1]).length
    assert.ok(switches > COUNT / 4, `${switches} switches`)
  })
})

describe('a simple consumer', () => {
  it('gives a waiting receive() its message although the event loop was blocked after that arrived', async () => {
    const options = { namesrvAddr: server.nameServerAddress, consumerGroup: 'blocked' }
    await using consumer = new SimpleConsumer({ ...options, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
    consumer.subscribe('Small')
    // It uses up a slice of time, so the timers run first, and takes longer than a message may wait for a call.
    consumer.registerFilterMessageHook({ hookName: 'slow', filterMessage: () => void (mustYield(), block(1_300)) })
    await consumer.start()
    assert.equal((await consumer.receive({ maxMessages: 1, waitMs: 0 })).length, 1)
  })
})
