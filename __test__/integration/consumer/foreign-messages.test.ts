/** The tools on messages that other clients can send and ours cannot. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Admin, type MessageExt, type Server, startServer } from '../../../ts/index.js'
import { encodeProperty } from '../../../ts/message/properties.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { cli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

const UNUSUAL = {
  note: ' ',
  ' ': 'blank name',
  pair: 'a\u0001b',
  TAGS: 't\u0001',
  KEYS: 'k\u0001',
  __SHARDINGKEY: 's\u0001'
}

const unusualOf = (message: MessageExt) =>
  Object.fromEntries(Object.keys(UNUSUAL).map(name => [name, message.getProperty(name)]))

describe('messages of other clients', () => {
  const remoting = new RemotingClient()
  let server: Server
  let admin: Admin

  before(async () => {
    server = await startServer()
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
  })

  after(async () => {
    await remoting.close()
    for (const each of [admin, server]) await each.shutdown()
  })

  async function create(...topics: string[]): Promise<void> {
    for (const topic of topics) {
      await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
    }
  }

  async function store(topic: string, body: string, given: Record<string, string>): Promise<void> {
    const properties = Object.entries(given)
      .map(([name, value]) => encodeProperty(name, value))
      .join('')
    const extFields = { a: 'p', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: Date.now(), h: 0, i: properties }
    const request = { code: RequestCode.SEND_MESSAGE_V2, extFields, body: Buffer.from(body) }
    const { code, remark } = await remoting.invoke(server.brokerAddress, request, { timeoutMs: 10_000 })
    assert.equal(code, 0, remark)
  }

  function stored(topic: string, count: number): Promise<MessageExt[]> {
    return until(`${topic} has ${count} messages`, async () => {
      const messages: MessageExt[] = []
      for await (const message of admin.messages.read(topic)) messages.push(message)
      return messages.length === count ? messages : undefined
    })
  }

  it('keep their properties in a replay and a resend', async () => {
    await create('Replayed', '%DLQ%replayed')
    await store('%DLQ%replayed', 'x', { ...UNUSUAL, RETRY_TOPIC: 'Replayed' })
    await stored('%DLQ%replayed', 1)
    assert.equal(await admin.messages.replay('replayed', { onlyGroup: false }), 1)
    await admin.messages.resend((await stored('Replayed', 1))[0]!)
    assert.deepEqual((await stored('Replayed', 2)).map(unusualOf), [UNUSUAL, UNUSUAL])
  })

  it('keep their properties through export and import', async () => {
    using directory = new TemporaryDirectory()
    const file = join(directory.path, 'messages.jsonl')
    await create('Exported', 'Imported')
    for (const body of ['alone', 'in a batch']) await store('Exported', body, UNUSUAL)
    await stored('Exported', 2)
    for (const words of [
      ['export', '-t', 'Exported', '-o'],
      ['import', '-t', 'Imported']
    ]) {
      await using command = cli('messages', ...words, file, '-n', server.nameServerAddress)
      assert.equal(await command.exited(), 0, command.stderr)
    }
    assert.deepEqual((await stored('Imported', 2)).map(unusualOf), [UNUSUAL, UNUSUAL])
  })

  it('that cannot be replayed stay pending, are reported, and hold up no others', async () => {
    await create('Mixed', '%DLQ%mixed')
    const origin = { RETRY_TOPIC: 'Mixed' }
    await store('%DLQ%mixed', 'a', origin)
    await store('%DLQ%mixed', 'without origin', {})
    await store('%DLQ%mixed', 'b', origin)
    await store('%DLQ%mixed', 'no room for the original id', { ...origin, long: 'x'.repeat(32_620) })
    await store('%DLQ%mixed', 'c', origin)
    await stored('%DLQ%mixed', 5)
    await assert.rejects(
      admin.messages.replay('mixed', { onlyGroup: false }),
      /replayed 3, and skipped 2 dead letters .* original topic/
    )
    await assert.rejects(admin.messages.replay('mixed', { onlyGroup: false }), /replayed 0, and skipped 2 dead letters/)
    assert.deepEqual(
      (await stored('Mixed', 3)).map(({ body }) => String(body)),
      ['a', 'b', 'c']
    )
    assert.equal(await admin.messages.countDeadLetters('mixed'), 2)
  })
})
