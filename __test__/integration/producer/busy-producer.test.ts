/** A producer that sends as fast as it can is not alone in its process. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import type { RocketMQError } from '../../../ts/index.js'
import { startServer } from '../../../ts/index.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'

const COUNT = 20_000
const WINDOW = 4_096

/** What an application does with each result. */
function work(ms: number): void {
  for (const end = performance.now() + ms; performance.now() < end;);
}

/** Counts the results that are handed out in one turn of the event loop, until there are `count`. */
function watchTurns(count: number) {
  const seen = { stored: 0, mostInTurn: 0 }
  const countTurn = (storedBefore: number): void => {
    seen.mostInTurn = Math.max(seen.mostInTurn, seen.stored - storedBefore)
    if (seen.stored < count) setImmediate(countTurn, seen.stored).unref()
  }
  countTurn(0)
  return seen
}

it('the code that awaits a burst of results does not hold the event loop for all of them', async () => {
  await using server = await startServer()
  await using producer = await startProducer(server, { sendMsgTimeout: 120_000 })
  await producer.send({ topic: 'Burst', body: 'x' })
  const seen = watchTurns(1_000)
  await Promise.all(
    Array.from({ length: 1_000 }, async () => {
      await producer.send({ topic: 'Burst', body: 'x' })
      work(1)
      seen.stored++
    })
  )
  assert.ok(seen.mostInTurn < 150, `${seen.mostInTurn} results were handed out in one turn`)
})

it('callbacks that send again leave a consumer its turns of the event loop', async () => {
  await using server = await startServer()
  await using producer = await startProducer(server, { sendMsgTimeout: 120_000 })
  await producer.createTopic('TBW102', 'Busy', 4)
  await using consumer = await TestConsumer.start(server, { topic: 'Busy', consumerGroup: 'busy' })
  await consumer.untilAssigned(5) // with the retry topic's
  let begun = 0
  const seen = watchTurns(COUNT)
  await new Promise<void>((resolve, reject) => {
    const send = (): void => {
      if (begun++ < COUNT) producer.send({ topic: 'Busy', body: 'x' }, onEnd)
    }
    const onEnd = (error: RocketMQError | undefined): void => {
      work(0.01)
      if (error !== undefined) reject(error)
      else if (++seen.stored === COUNT) resolve()
      else send()
    }
    for (let i = 0; i < WINDOW; i++) send()
  })
  assert.ok(seen.mostInTurn < 1_000, `${seen.mostInTurn} results were handed out in one turn`)
  await consumer.untilReceived(COUNT)
})

it('a one-way send that follows a burst of results is written while the caller blocks', async () => {
  await using server = await startServer()
  await using producer = await startProducer(server, { sendMsgTimeout: 120_000 })
  // A topic's first burst waits for the broker's response to a heartbeat, which a blocked event loop would never read.
  await Promise.all(Array.from({ length: 20 }, () => producer.send({ topic: 'Burst', body: 'x' })))
  const blockUntilStored = (text: string): void => {
    const log = join(server.dataDir, 'commitlog', '0'.repeat(20))
    for (const end = performance.now() + 30_000; !readFileSync(log).includes(text);) assert.ok(performance.now() < end)
  }
  const burst = Array.from({ length: 50 }, (_, n) => producer.send({ topic: 'Burst', body: `send ${n}` }))
  await new Promise(resolve => process.nextTick(resolve))
  // The responses then arrive in one turn.
  blockUntilStored('send 49')
  await Promise.all(burst)
  await producer.sendOneway({ topic: 'Burst', body: 'the last one' })
  blockUntilStored('the last one')
})
