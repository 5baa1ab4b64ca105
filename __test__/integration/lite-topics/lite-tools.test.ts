/** `Admin` and the command line on lite topics, with two brokers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { examineGroup } from '../../../ts/doctor/group.js'
import { Admin, type MessageExt, MessageQueue, type Producer, type Server, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { NativeServer } from '../../support/servers/native-server.js'
import { request } from '../../support/servers/replica-groups.js'
import { until } from '../../support/until.js'

const LITE = { attributes: { 'message.type': 'LITE' } }

describe('the tools for lite topics', () => {
  let server: Server
  let second: NativeServer
  let admin: Admin
  let producer: Producer

  before(async () => {
    server = await startServer()
    const nameServerPort = Number(server.nameServerAddress.split(':')[1])
    second = await NativeServer.start({ nameServerPort, properties: { brokerName: 'second' } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })
  after(async () => {
    for (const each of [producer, admin]) await each.shutdown()
    await second[Symbol.asyncDispose]()
    await server.shutdown()
  })

  async function run(line: string): Promise<string> {
    await using command = cli(...line.split(' '), '-n', server.nameServerAddress)
    assert.equal(await command.exited(), 0, command.stderr)
    return command.stdout
  }

  /** Creates a parent and a wildcard group of the same name, and sends that many messages to each lite topic. */
  async function fill(topic: string, counts: Record<string, number>): Promise<void> {
    await admin.topics.create(topic, LITE)
    await admin.groups.create(topic, { liteParent: topic, liteMode: 'wildcard' })
    for (const [liteTopic, count] of Object.entries(counts)) {
      for (let at = 0; at < count; at++) await producer.send({ topic, liteTopic, body: `${liteTopic}.${at}` })
    }
  }

  async function messagesOf(topic: string, name: string): Promise<MessageExt[]> {
    const messages: MessageExt[] = []
    for (const stats of (await admin.liteTopics.get(topic, name)).brokers) {
      for await (const message of admin.liteTopics.readRange(topic, stats)) messages.push(message)
    }
    return messages
  }

  it('create and change a parent and its lite groups', async () => {
    await run('topics create Chat --type lite --lite-expiration 2h')
    assert.equal((await admin.topics.config('Chat', 'second')).liteExpirationMs, 7_200_000)
    await admin.topics.update('Chat', { liteExpirationMs: null })
    assert.equal((await admin.topics.config('Chat', 'second')).liteExpirationMs, undefined)
    await run('groups create chat --lite-parent Chat --lite-mode wildcard')
    assert.match(await run('groups'), /chat +yes +yes +16 +Chat +wildcard/)
    for (const liteMode of ['exclusive', 'shared'] as const) {
      await admin.groups.update('chat', { liteMode })
      assert.equal((await admin.groups.config('chat', 'second'))?.liteMode, liteMode)
    }
  })

  it('refuse settings that would have no effect', async () => {
    await admin.topics.create('Plain')
    await admin.groups.create('plain')
    await assert.rejects(admin.topics.update('Plain', { liteExpirationMs: 60_000 }), /message.type is not LITE/)
    await assert.rejects(admin.topics.create('Odd', { ...LITE, liteExpirationMs: 90_000 }), /whole minutes/)
    await assert.rejects(admin.groups.create('odd', { liteParent: 'Plain' }), /message.type is not LITE/)
    await assert.rejects(admin.groups.update('plain', { liteMode: 'exclusive' }), /no lite parent/)
    await assert.rejects(admin.groups.update('plain', { liteParent: 'Plain' }), /is not a lite group/)
  })

  it('list the names of all brokers in pages, by prefix and by lag', async () => {
    await fill('Listed', { a1: 1, a2: 4, a3: 2, b1: 3, b2: 1, b3: 5, c: 1 })
    const names = async (options: object) =>
      (await admin.liteTopics.list('Listed', options)).liteTopics.map(each => each.name).join()
    const first = await admin.liteTopics.list('Listed', { max: 4 })
    assert.deepEqual([first.total, first.next], [7, 'b1'])
    const rest = await admin.liteTopics.list('Listed', { max: 4, after: first.next })
    const all = [...first.liteTopics, ...rest.liteTopics]
    assert.deepEqual([all.map(({ name }) => name).join(), rest.next], ['a1,a2,a3,b1,b2,b3,c', undefined])
    assert.equal(new Set(all.map(({ brokerName }) => brokerName)).size, 2)
    assert.equal(await names({ prefix: 'b' }), 'b1,b2,b3')
    assert.equal(await names({ byLag: true, max: 3, group: 'Listed' }), 'b3,a2,b1')
    const byLag: string[] = []
    for (let next: string | undefined; byLag.length === 0 || next !== undefined;) {
      const page = await admin.liteTopics.list('Listed', { byLag: true, max: 2, after: next })
      byLag.push(...page.liteTopics.map(({ name }) => name))
      next = page.next
    }
    assert.equal(byLag.join(), 'b3,a2,b1,a3,a1,b2,c')
    assert.match(await run('lite ls -t Listed --by-lag --max 1 --after 5:b3'), /^a2 +4 /m)
    await assert.rejects(names({ byLag: true, after: 'a' }), /continues after the next of its previous page/)
    assert.match(
      await run('lite ls -t Listed --by-lag --max 1'),
      /^b3 +5 .* 5 +Listed\n\n1 of 7 lite topics; continue with --after 5:b3$/m
    )
    assert.match(await run('lite show -t Listed a2'), /^Listed +4 /m)
  })

  it('report, track and reset a lite group by its lite topics', async () => {
    await fill('Moved', { a: 2, b: 3 })
    const { lag, queues } = await admin.groups.lag('Moved')
    assert.equal(lag.toNumber(), 5)
    assert.ok(queues.every(each => each.lite && (each.lag.isZero() || each.oldestAgeMs! < 60_000)))
    assert.deepEqual(
      (await examineGroup(admin, 'Moved', 'Moved', 0)).map(({ level }) => level),
      ['ok']
    )
    const [, message] = await messagesOf('Moved', 'b')
    assert.deepEqual(await admin.messages.track(message!), [{ group: 'Moved', trackType: 'NOT_CONSUME_YET' }])
    assert.equal(await run('offsets reset -g Moved -t Moved --to end --yes'), 'the lag was 5, and is 0\n')
    assert.deepEqual(await admin.messages.track(message!), [{ group: 'Moved', trackType: 'CONSUMED' }])
    await assert.rejects(admin.offsets.previewReset('Moved', 'Moved', 'begin'), /no preview/)
    await assert.rejects(admin.offsets.set('Moved', new MessageQueue('Moved', 'second', 0), 0), /each lite topic/)
    await assert.rejects(admin.offsets.clone('Moved', 'other', 'Moved'), /each lite topic/)
  })

  it('send to a lite topic and tail it', async () => {
    await admin.topics.create('Tailed', LITE, { brokers: ['second'] })
    for (const name of ['a', 'b']) await run(`send -t Tailed --lite-topic ${name} ${name}.0`)
    await using tail = cli('lite', 'tail', '-t', 'Tailed', 'a', '--count', '2', '-n', server.nameServerAddress)
    await until('the stored message is printed', () => tail.lines.length === 1)
    await run('send -t Tailed --lite-topic a later')
    assert.equal(await tail.exited(), 0, tail.stderr)
    assert.deepEqual(
      tail.lines.map(line => line.replace(/^\S+ /, '')),
      ['0 - a.0', '1 - later']
    )
  })

  it('replay a dead letter into its lite topic, and refuse to reach only a lite group', async () => {
    await fill('Failed', { a: 1 })
    const [message] = await messagesOf('Failed', 'a')
    // As a lite consumer gives up on a message.
    const fields = {
      group: 'Failed',
      offset: String(message!.commitLogOffset),
      delayLevel: '-1',
      originTopic: 'Failed'
    }
    await request(message!.storeHost, RequestCode.CONSUMER_SEND_MSG_BACK, fields)
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('Failed')) === 1)
    assert.equal((await admin.messages.track(message!))[0]?.trackType, 'DEAD_LETTER')
    await assert.rejects(admin.messages.replay('Failed', { onlyGroup: true }), /lite group Failed reads no retry topic/)
    assert.equal(await admin.messages.replay('Failed'), 1)
    assert.deepEqual(
      (await messagesOf('Failed', 'a')).map(({ body }) => String(body)),
      ['a.0', 'a.0']
    )
    await admin.groups.create('Bystander', { liteParent: 'Failed' })
    await assert.rejects(admin.messages.replay('Failed', { all: true }), /would also reach Bystander.*onlyGroup: false/)
    assert.equal((await messagesOf('Failed', 'a')).length, 2)
  })

  it('replay a message of a lite topic to only an ordinary group of the parent', async () => {
    await fill('Mixed', { a: 1 })
    let calls = 0
    await using _ = await TestConsumer.start(server, {
      topic: 'Mixed',
      consumerGroup: 'ordinary',
      maxReconsumeTimes: 0,
      listener: () => (++calls === 1 ? 'RECONSUME_LATER' : 'CONSUME_SUCCESS')
    })
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('ordinary')) === 1)
    assert.equal(await admin.messages.replay('ordinary', { onlyGroup: true }), 1)
    await until('it has arrived again', () => calls === 2)
    assert.equal((await messagesOf('Mixed', 'a')).length, 1)
  })

  it("write the light queues for Apache's broker", async () => {
    using directory = new TemporaryDirectory()
    {
      await using own = await startServer({ dataDir: directory.path })
      await using sender = await startProducer(own)
      for (const liteTopic of ['a', 'b']) await sender.send({ topic: 'Back', liteTopic, body: 'x' })
    }
    await using command = cli('store', 'lite-queues', directory.path)
    assert.equal(await command.exited(), 0, command.stderr)
    assert.match(command.stdout, /of 2 lite topics\n.*enableLmq=true and enableMultiDispatch=true/)
  })
})
