/** The offsets of lite groups outlive their records in the log, so their checkpoint has a second copy. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { Admin, LiteTopicConsumer, type Server, VirtualClock, startServer } from '../../../ts/index.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { DAY_MS, SHORT_LOG, filesIn, fillLogFile } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

/** Sends a message, and returns what the group gets up to that one. */
async function consumeUpTo(server: Server, body: string): Promise<string[]> {
  const received: string[] = []
  await using producer = await startProducer(server)
  await using consumer = new LiteTopicConsumer({
    namesrvAddr: server.nameServerAddress,
    consumerGroup: 'g',
    topic: 'Chats'
  })
  consumer.eachMessage(message => void received.push(String(message.body)))
  await consumer.subscribe('session')
  await consumer.start()
  await producer.send({ topic: 'Chats', liteTopic: 'session', body })
  await until('it arrives', () => received.includes(body))
  return received
}

const DAMAGE = {
  altered: (path: string) => writeFileSync(path, readFileSync(path, 'utf8').replace('["session",1]', '["session",0]')),
  missing: (path: string) => rmSync(path),
  cut: (path: string) => truncateSync(path, statSync(path).size >> 1)
}

/** A stopped broker whose log no longer has the record of its group's offset. */
async function setUp(dataDir: string) {
  const file = join(dataDir, 'config', 'liteTopics.jsonl')
  const [clock, events] = [new VirtualClock(), [] as string[]]
  const start = () => startServer({ dataDir, clock, config: SHORT_LOG, onEvent: line => events.push(line) })
  {
    await using server = await start()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.topics.create('Chats', { attributes: { 'message.type': 'LITE' }, retentionMs: DAY_MS })
    await consumeUpTo(server, 'old')
  }
  const outdated = readFileSync(file)
  {
    await using server = await start()
    await using producer = await startProducer(server)
    await fillLogFile(producer)
    await until(
      'the log has lost its start',
      () => (clock.advance('10s'), Number(filesIn(dataDir, 'commitlog')[0]) > 0)
    )
  }
  return { file, outdated, start, events }
}

for (const [kind, damage] of Object.entries(DAMAGE)) {
  it(`a lite group keeps its offsets when either copy of the checkpoint is ${kind}`, async () => {
    using directory = new TemporaryDirectory()
    const { file, start, events } = await setUp(directory.path)
    damage(`${file}.bak`)
    await (await start()).shutdown()
    assert.equal(readFileSync(`${file}.bak`, 'utf8'), readFileSync(file, 'utf8'))

    damage(file)
    await using server = await start()
    assert.deepEqual(await consumeUpTo(server, 'new'), ['new'])
    assert.match(events.join('\n'), /liteTopics\.jsonl.*\.bak/)
  })
}

it('a backup that is older than the log is not used', async () => {
  using directory = new TemporaryDirectory()
  const { file, outdated, start, events } = await setUp(directory.path)
  writeFileSync(`${file}.bak`, outdated)
  DAMAGE.cut(file)
  await using server = await start()
  assert.deepEqual(await consumeUpTo(server, 'new'), ['old', 'new'])
  assert.match(events.join('\n'), /\.bak is older than the commit log.*may get old messages again/)
})
