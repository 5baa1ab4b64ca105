/** Sends through the gateway. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import {
  Admin,
  type Gateway,
  type MessageExt,
  type Server,
  follow,
  startGateway,
  startServer
} from '../../../ts/index.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { FakeCluster, reply, stored } from '../../support/fakes/fake-server.js'
import { call } from '../../support/gateway.js'
import { freePort } from '../../support/ports.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const lines = (...objects: object[]) => objects.map(each => JSON.stringify(each)).join('\n')
const EVENT = { 'ce-specversion': '1.0', 'ce-id': '7', 'ce-source': '/shop', 'ce-type': 'order.paid' }

describe('a send over HTTP', () => {
  let server: Server
  let gateway: Gateway
  let admin: Admin
  const send = (path: string, body: string | Buffer, headers = {}) =>
    call(gateway, `/v1/topics/${path}`, { body, headers })

  async function read(topic: string, count: number, liteTopic?: string): Promise<MessageExt[]> {
    const found: MessageExt[] = []
    for await (const message of follow({ namesrvAddr: server.nameServerAddress, topic, liteTopic })) {
      if (found.push(message) === count) break
    }
    return found
  }

  before(async () => {
    server = await startServer()
    gateway = await startGateway({ namesrvAddr: server.nameServerAddress, maxMessageSize: 100_000 })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
  })

  after(async () => {
    for (const each of [gateway, admin, server]) await each.shutdown()
  })

  it('stores the body as it is, with its tag, keys and properties', async () => {
    const body = Buffer.from([0, 255, 10, 13])
    const query =
      'tags=paid&keys=a&keys=b&orderingKey=c+d&properties[r%C3%A9gion]=%E2%82%AC&properties%5B__proto__%5D=x'
    const { status, body: result } = await send(`Fields/messages?${query}`, body)
    const [message] = await read('Fields', 1)
    assert.deepEqual([status, result.msgId, result.queueOffset], [201, message!.msgId, '0'])
    assert.deepEqual([message!.body, message!.tags, message!.keys, message!.orderingKey], [body, 'paid', 'a b', 'c d'])
    assert.deepEqual([message!.getProperty('région'), message!.getProperty('__proto__')], ['€', 'x'])
  })

  it('takes a delay, a priority and a lite topic', async () => {
    const deliverAt = Date.now() + 600_000
    const { brokerName } = (await send(`Later/messages?deliverAt=${deliverAt}`, 'x')).body
    assert.equal((await admin.messages.nextTimers(brokerName)).timers[0]!.dueAt, deliverAt)
    await admin.topics.create('Ranked', { attributes: { 'message.type': 'PRIORITY' } })
    assert.equal((await send('Ranked/messages?priority=2', 'x')).body.queueId, 2)
    await send('Chats/messages?liteTopic=s1', 'hello')
    assert.equal(String((await read('Chats', 1, 's1'))[0]!.body), 'hello')
  })

  it('is stored once for an Idempotency-Key, quoted or bare', async () => {
    const first = await send('Once/messages', 'x', { 'idempotency-key': '"order \\"7\\""' })
    const again = await send('Once/messages', 'x', { 'idempotency-key': 'order "7"' })
    assert.deepEqual([first.status, again.status, again.body.duplicate], [201, 200, true])
    assert.equal(again.body.msgId, first.body.msgId)
    for (const key of ['', '""', 'k'.repeat(257)]) {
      assert.equal((await send('Once/messages', 'x', { 'idempotency-key': key })).status, 400, key)
    }
  })

  it('keeps the attributes of a CloudEvent, and takes one without data', async () => {
    await send('Events/messages', '', { ...EVENT, 'ce-subject': 'Euro%20%E2%82%AC', 'content-type': 'text/plain' })
    const [event] = await read('Events', 1)
    const attributes = ['CE_id', 'CE_subject', 'CE_contenttype'].map(name => event!.getProperty(name))
    assert.deepEqual([attributes, event!.body], [['7', 'Euro €', 'text/plain'], Buffer.of(0)])
    for (const wrong of [{ 'ce-subject': '%C0%A0' }, { 'ce-id': '' }, { 'ce-datacontenttype': 'a/b' }]) {
      assert.equal((await send('Events/messages', 'x', { ...EVENT, ...wrong })).status, 400)
    }
  })

  it('is refused for what would be ignored, and says what that is', async () => {
    const refusals = [
      ['tag=a', /no parameter "tag"; did you mean tags/],
      ['tags=a&tags=b', /tags can have only one value/],
      ['tags=', /tags is empty/],
      ['tags=%FF', /not percent-encoded UTF-8/],
      ['delayMs=1.5', /delayMs must be a whole number/],
      ['delayMs=1&delayTimeLevel=1', /delay/],
      ['delayMs=999999999999', /timerMaxDelaySec/],
      ['priority=1&orderingKey=a', /cannot have a priority/],
      ['properties[DELAY]=1', /DELAY/]
    ] as const
    for (const [query, detail] of refusals) {
      const { status, body } = await send(`Refused/messages?${query}`, 'x')
      assert.deepEqual([status, body.code, body.retryable], [400, 'invalid-request', false], query)
      assert.match(body.detail, detail)
    }
    assert.equal((await send('Refused/messages', '')).status, 400)
    assert.equal((await send('Ref%20used/messages', 'x')).status, 400)
    assert.equal((await send('Refused/messages', 'x', { 'content-encoding': 'gzip' })).status, 415)
  })

  it('has a limit, whether or not it states its length', async () => {
    const large = Buffer.alloc(100_001)
    assert.equal((await send('Large/messages', large)).status, 413)
    const chunked = { body: new Blob([large]).stream(), duplex: 'half' } as const
    assert.equal((await call(gateway, '/v1/topics/Large/messages', chunked)).status, 413)
    assert.equal((await send('Large/messages', large.subarray(1))).status, 201)
  })

  it('is told when to come back if a quota is used up', async () => {
    await admin.topics.create('Limited')
    await admin.quotas.set({ topic: 'Limited' }, { sendMessagesPerSecond: 1 })
    await using impatient = await startGateway({ namesrvAddr: server.nameServerAddress, sendMsgTimeout: 500 })
    const sends = Array.from({ length: 40 }, () => call(impatient, '/v1/topics/Limited/messages', { body: 'x' }))
    const { status, headers, body } = (await Promise.all(sends)).find(each => each.status !== 201)!
    assert.deepEqual([status, headers.get('retry-after'), body.code, body.retryable], [429, '1', 'quota', true])
  })

  describe('of a batch', () => {
    it('has a result for each line, and keeps the order of a key', async () => {
      const messages = [{ body: 'one' }, { bodyBase64: '/w==', tags: 't', keys: ['k'] }, { body: 'three', tags: null }]
      const text = `\ufeff${lines(...messages.map(each => ({ ...each, orderingKey: 'a' }))).replaceAll('\n', '\r\n')}\n\n`
      const { status, body } = await send('Batch/batches', text)
      const found = await read('Batch', 3)
      assert.deepEqual([status, body.stored, body.failed], [200, 3, 0])
      assert.deepEqual(
        found.map(({ msgId }) => msgId),
        body.results.map(({ msgId }: MessageExt) => msgId)
      )
      assert.deepEqual([found[1]!.body, found[1]!.tags, found[1]!.keys], [Buffer.of(255), 't', 'k'])
    })

    it('sends nothing if a line is invalid', async () => {
      const wrong = [
        { body: 1 },
        { body: 'x', topic: 'T' },
        { body: 'x', priority: 'high' },
        { body: 'x', deduplicationId: 7 }
      ]
      for (const line of [
        ...wrong,
        { body: '' },
        { body: 'x', orderingKey: '' },
        { body: 'x', priority: 1e12 },
        { body: 'x', tags: 1 },
        { body: 'x', delayMs: 'soon' }
      ]) {
        const { status, body } = await send('Invalid/batches', lines({ body: 'fine' }, line))
        assert.deepEqual([status, body.detail.startsWith('line 2: ')], [400, true], JSON.stringify(line))
      }
      assert.equal((await send('Invalid/batches', '{"body":"x"}\n'.repeat(10_001))).status, 413)
      for (const large of [{ body: 'x'.repeat(100_001) }, { body: 'x', properties: { large: 'x'.repeat(40_000) } }]) {
        assert.equal((await send('Invalid/batches', lines({ body: 'fine' }, large))).status, 413)
      }
      assert.equal((await send('Invalid/batches', lines({ body: 'x' }), EVENT)).status, 400)
      assert.ok(!(await admin.topics.list()).includes('Invalid'))
    })

    it('is slowed by a quota, without holes in the order of its key', async () => {
      await admin.topics.create('Slowed')
      await admin.quotas.set({ topic: 'Slowed' }, { sendMessagesPerSecond: 400 })
      const bodies = Array.from({ length: 1_200 }, (_, at) => `${at}`.padEnd(300))
      const { status } = await send('Slowed/batches', lines(...bodies.map(body => ({ body, orderingKey: 'a' }))))
      assert.equal(status, 200)
      assert.deepEqual(
        (await read('Slowed', bodies.length)).map(({ body }) => String(body)),
        bodies
      )
    })

    it('may mix keys, ids, delays and priorities', async () => {
      await admin.topics.create('Mixed', { attributes: { 'message.type': 'PRIORITY' } })
      const fields = [{ orderingKey: 'a' }, { deduplicationId: 'b' }, { priority: 3 }, { delayMs: 60_000 }, {}]
      const { status, body } = await send('Mixed/batches', lines(...fields.map(each => ({ body: 'x', ...each }))))
      assert.deepEqual([status, body.stored, body.results[2].queueId], [200, 5, 3])
      const lite = await send('MixedLite/batches', lines({ body: 'x', liteTopic: 'a' }, { body: 'y', liteTopic: 'b' }))
      assert.equal(lite.body.stored, 2)
    })

    it('says which messages have failed', async () => {
      const { status, body } = await send('Partial/batches', lines({ body: 'a' }, { body: 'b', delayMs: 1e11 }))
      assert.deepEqual([status, body.stored, body.failed, body.results[1].code], [207, 1, 1, 'invalid-request'])
    })

    it('is stored once for an Idempotency-Key', async () => {
      const repeat = () => send('BatchOnce/batches', lines({ body: 'a' }, { body: 'a' }), { 'idempotency-key': 'k' })
      const statuses = [await repeat(), await repeat()].map(({ body }) =>
        body.results.map((each: Response) => each.status)
      )
      assert.deepEqual(statuses.join(' '), '201,201 200,200')
      const both = await send('BatchOnce/batches', lines({ body: 'a', deduplicationId: 'own' }), {
        'idempotency-key': 'k'
      })
      assert.equal(both.status, 400)
    })
  })
})

/** The response to a send whose broker does this. */
async function outcomeWith(onSend: FakeCluster['onSend'], headers = {}) {
  await using cluster = await FakeCluster.start('a')
  cluster.onSend = onSend
  const options = { namesrvAddr: cluster.nameServerAddress, sendMsgTimeout: 600 }
  await using gateway = await startGateway(options)
  const { status, body } = await call(gateway, '/v1/topics/T/messages', { body: 'x', headers })
  return `${status} ${body.code ?? body.sendStatus}`
}

describe('the outcome of a send over HTTP', () => {
  const SERVICE_NOT_AVAILABLE = 14
  const refuse: FakeCluster['onSend'] = ({ request, socket }) =>
    socket.write(reply(request, { code: SERVICE_NOT_AVAILABLE, remark: 'the broker 10.0.0.1:10911 is full' }))

  it('is "not stored" if every attempt was refused, or no server responds', async () => {
    assert.equal(await outcomeWith(refuse), '503 unavailable')
    const options = { namesrvAddr: `127.0.0.1:${await freePort()}`, sendMsgTimeout: 300 }
    await using gateway = await startGateway(options)
    assert.equal((await call(gateway, '/v1/topics/T/messages', { body: 'x' })).status, 503)
  })

  it('is unknown if any attempt got no response, whatever the later ones got', async () => {
    assert.equal(await outcomeWith(() => undefined), '504 outcome-unknown')
    assert.equal(
      await outcomeWith((send, count) => (count === 1 ? send.socket.destroy() : refuse(send, count))),
      '504 outcome-unknown'
    )
  })

  it('is unknown if a slave has lost its master meanwhile', async () => {
    const remark = 'this replica of broker a could not forward the request to its master'
    const outcome = await outcomeWith(({ request, socket }) => socket.write(reply(request, { code: 14, remark })))
    assert.equal(outcome, '504 outcome-unknown')
  })

  it('says that a message is stored, but not replicated', async () => {
    const outcome = await outcomeWith(({ request, socket }) => {
      const extFields = { msgId: '7F00000100002A9F0000000000000000', queueId: '0', queueOffset: '0' }
      socket.write(reply(request, { code: 12, extFields }))
    })
    assert.equal(outcome, '202 FLUSH_SLAVE_TIMEOUT')
    assert.equal(await outcomeWith(({ request, socket }) => socket.write(stored(request))), '201 SEND_OK')
  })
})
