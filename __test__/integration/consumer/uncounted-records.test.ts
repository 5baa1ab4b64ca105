/** V8 does not count the records of a backlog, which would cause full collections. It still frees them when it may. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { after, afterEach, before, describe, it } from 'node:test'
import { types } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Worker } from 'node:worker_threads'
import { type MessageExt, PushConsumer, type PushConsumerOptions } from '../../../ts/index.js'
import { ADDON } from '../../support/addon.js'
import '../../support/background-errors.js'
import { range } from '../../support/fakes/records.js'
import { FROM_FIRST, setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc') as () => void

const MIB = 1024 * 1024
const BODIES = {
  Backlog: range(0, 512).map(() => randomBytes(8 * 1024)),
  // The second body is most of its chunk.
  Uneven: [randomBytes(100), randomBytes(20_000)]
}
type Topic = keyof typeof BODIES

let setup: Awaited<ReturnType<typeof setUp>>
let groups = 0

const newGroup = () => ({ namesrvAddr: setup.server.nameServerAddress, consumerGroup: `g${++groups}`, ...FROM_FIRST })

async function receiveAll(topic: Topic, options: Partial<PushConsumerOptions> = {}): Promise<MessageExt[]> {
  await using consumer = new PushConsumer({ ...newGroup(), consumeThreadMax: 1, ...options })
  const messages: MessageExt[] = []
  consumer.subscribe(topic, '*', message => void messages.push(message))
  await consumer.start()
  await until('all are received', () => messages.length === BODIES[topic].length)
  return messages.splice(0)
}

function countedBytes(): number {
  // V8 updates its count at the collection after the one that has freed a buffer.
  gc()
  gc()
  return process.memoryUsage().external
}

before(async () => {
  setup = await setUp(Object.keys(BODIES))
  for (const [topic, bodies] of Object.entries(BODIES)) {
    await setup.producer.sendBatch(bodies.map(body => ({ topic, body })))
  }
})
afterEach(() =>
  until('the records are freed', () => {
    gc()
    return ADDON.sharedBytes() === 0
  })
)
after(() => setup[Symbol.asyncDispose]())

describe('received records', { skip: !process.versions.node.startsWith('26.') }, () => {
  it("do not count against V8's old generation, and stay whole while their messages are kept", async () => {
    const bytesBefore = countedBytes()
    const messages = await receiveAll('Backlog')
    const grownBytes = countedBytes() - bytesBefore
    assert.ok(grownBytes < 2 * MIB, `V8 counts ${grownBytes} bytes more`)
    await receiveAll('Backlog')
    assert.ok(messages.every(({ body }, n) => body.equals(BODIES.Backlog[n]!)))
  })

  it('reach neither a handler nor a deserializer as shared memory', async () => {
    const bodies: Uint8Array[] = []
    const messages = await receiveAll('Uneven', { deserializer: { deserialize: body => bodies.push(body) } })
    assert.ok(ADDON.sharedBytes() > 0)
    bodies.push(...messages.flatMap(message => [message.body, message.clone().body]))
    assert.equal(bodies.length, 6)
    assert.ok(!bodies.some(({ buffer }) => types.isSharedArrayBuffer(buffer)))
  })

  it("count beyond a sixteenth of a container's memory, and are freed with their worker thread", async t => {
    const program = `
      process.constrainedMemory = () => ${16 * MIB}
      const { PushConsumer } = require(${JSON.stringify(join(__dirname, '../../../ts/index.js'))})
      const consumer = new PushConsumer(${JSON.stringify(newGroup())})
      const kept = []
      consumer.subscribe('Backlog', '*', message => {
        if (kept.push(message) === ${BODIES.Backlog.length}) require('node:worker_threads').parentPort.postMessage(0)
      })
      consumer.start()`
    const worker = new Worker(program, { eval: true })
    t.after(() => worker.terminate())
    await once(worker, 'message')
    assert.ok(ADDON.sharedBytes() > MIB / 2 && ADDON.sharedBytes() <= MIB, `${ADDON.sharedBytes()} bytes are shared`)
    await worker.terminate()
    assert.equal(ADDON.sharedBytes(), 0)
  })
})
