import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Server } from '../../../ts/index.js'
import { SimpleConsumer, startServer } from '../../../ts/index.js'
import { failureReasons } from '../../support/checks/failure-reasons.js'
import { popConsumers } from '../../support/checks/pop-consumers.js'
import { startProducer } from '../../support/clients/clients.js'
import { LONG_MS, topicWith } from '../../support/clients/pulling.js'
import { TemporaryDirectory } from '../../support/owned.js'

describe('on our broker', { concurrency: true }, () => {
  let server: Server
  before(async () => {
    server = await startServer()
  })
  after(() => server[Symbol.asyncDispose]())

  describe('POP consumers', { concurrency: true }, () => popConsumers(() => server, 'ours'))
  describe('the reasons for failures', { concurrency: true }, () => failureReasons(() => server, true))
})

const start = async ({ nameServerAddress }: Server) => {
  const consumer = new SimpleConsumer({
    namesrvAddr: nameServerAddress,
    consumerGroup: 'g',
    mqClientApiTimeout: LONG_MS
  })
  consumer.subscribe('T')
  await consumer.start()
  return consumer
}

it("a POP retry keeps its reason through a restart, and follows the broker's clock", async () => {
  using directory = new TemporaryDirectory()
  {
    await using server = await startServer({ dataDir: directory.path })
    await using producer = await startProducer(server)
    await topicWith(producer, 'T', 1, ['a'])
    await using consumer = await start(server)
    await consumer.nack((await consumer.receive())[0]!, { error: new Error('"busy"'), delayMs: 3_600_000 })
  }
  await using server = await startServer({ dataDir: directory.path, clock: 'virtual' })
  await using consumer = await start(server)
  assert.deepEqual(await consumer.receive({ waitMs: 0 }), [])
  server.clock.advance(3_610_000)
  const [retry] = await consumer.receive({ waitMs: LONG_MS })
  assert.deepEqual([retry?.reconsumeTimes, retry?.failure?.message], [1, '"busy"'])
})
