/** Sends over TLS that prove their user for the session, and are not signed. */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { type TestContext, describe, it } from 'node:test'
import type { TLSSocket } from 'node:tls'
import { BrokerApi } from '../../../ts/client/broker-api.js'
import { encodeHeartbeat } from '../../../ts/client/heartbeat.js'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, type Producer, ResponseCode, SessionCredentials, startServer } from '../../../ts/index.js'
import { type NativeFrame, encodeFrame } from '../../../ts/native.js'
import { Compressor } from '../../../ts/message/compressor.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { parseTls } from '../../../ts/remoting/tls-settings.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { bodiesIn, storedIn } from '../../support/clients/stored.js'
import { onFrames } from '../../support/frames.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { handOverWhenInSync } from '../../support/servers/masters.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'
import { HEADER, entriesOf, sendEntries } from '../helpers/entries.js'
import { TlsBalancer, bindingOf, connectWithTls } from '../helpers/tls-balancer.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const SEND_MESSAGES = 21023
const SENDS = new Set<number>([RequestCode.SEND_MESSAGE_V2, SEND_MESSAGES])
/** Only a signed frame has the token, so its size shows through TLS whether a frame is signed. */
const TOKEN = 't'.repeat(20_000)
const ROOT = { accessKey: 'root', secretKey: 'root-secret' }
const SHOP = { accessKey: 'shop', secretKey: 'shop-secret', securityToken: TOKEN }
const BANK = { accessKey: 'bank', secretKey: 'bank-secret', securityToken: TOKEN }
const ORDER = { topic: 'Orders', body: 'order' }
const PAYMENT = { topic: 'Payments', body: 'payment' }
const PATIENT = { sendMsgTimeout: 30_000 }

const order = (body: string) => ({ topic: 'Orders', body })

let lastTurn: Promise<unknown> = Promise.resolve()

/** A heartbeat is always signed, and would pass for a signed send if it came while that is measured. */
function inTurn<T>(step: () => Promise<T>): Promise<T> {
  const done = lastTurn.then(step, step)
  lastTurn = done
  return done
}

/** A broker behind a balancer. The user shop may send to Orders, and bank to Payments. */
async function setUp(t: TestContext, { endsTls = false } = {}) {
  const { heartbeat } = BrokerApi.prototype
  t.mock.method(BrokerApi.prototype, 'heartbeat', function (this: BrokerApi, ...args: Parameters<typeof heartbeat>) {
    return inTurn(() => heartbeat.apply(this, args))
  })
  const log: string[] = []
  const balancer = await new TlsBalancer({ endsTls }).listen()
  const server = await startServer({
    tls: { cert: tlsFixture('server.pem'), key: tlsFixture('server.key') },
    auth: { admin: ROOT },
    config: { advertisedPort: balancer.port },
    onEvent: line => log.push(line)
  })
  balancer.target = Number(server.brokerAddress.split(':')[1])
  const tls = { ca: tlsFixture('ca.pem') }
  const admin = new Admin({ namesrvAddr: server.nameServerAddress, tls, credentials: ROOT })
  t.after(async () => {
    await admin.shutdown()
    await server.shutdown()
    balancer[Symbol.dispose]()
  })
  await admin.start()
  for (const [{ accessKey, secretKey }, { topic }] of [[SHOP, ORDER] as const, [BANK, PAYMENT] as const]) {
    await admin.topics.create(topic)
    await admin.access.createUser(accessKey, { password: secretKey })
    await admin.access.allow(`User:${accessKey}`, [{ resource: `Topic:${topic}`, actions: ['Pub'], decision: 'Allow' }])
  }
  const producerOf = (credentials: SessionCredentials | typeof SHOP, options = {}) =>
    startProducer(server, { tls, credentials, ...PATIENT, ...options })
  return { balancer, admin, log, producerOf }
}

function isSigned(balancer: TlsBalancer, send: () => Promise<unknown>): Promise<boolean> {
  return inTurn(async () => {
    const before = balancer.bytes
    await send()
    return balancer.bytes - before >= TOKEN.length
  })
}

/** Sends until a connection's first heartbeat has got its response. No send may fail meanwhile. */
function untilUnsigned(balancer: TlsBalancer, producer: Producer, message = ORDER): Promise<boolean> {
  const isUnsigned = async (): Promise<boolean> => !(await isSigned(balancer, () => producer.send(message)))
  return until('a send is not signed', isUnsigned, { retryOn: () => false })
}

describe('a producer with TLS', () => {
  for (const serializeType of ['ROCKETMQ', 'JSON'] as const) {
    it(`signs no send but one-way ones, with ${serializeType} headers`, async t => {
      const { balancer, admin, producerOf } = await setUp(t)
      await using producer = await producerOf(SHOP, { serializeType })
      await untilUnsigned(balancer, producer)
      const sends = {
        alone: () => producer.send(order('alone')),
        shared: () => Promise.all([producer.send(order('shared 1')), producer.send(order('shared 2'))]),
        list: () => producer.send([order('list 1'), order('list 2')]),
        once: () => producer.send({ ...order('once'), deduplicationId: 'id' })
      }
      for (const [name, send] of Object.entries(sends)) assert.equal(await isSigned(balancer, send), false, name)
      const oneway = async (): Promise<void> => {
        await producer.sendOneway(order('one-way'))
        await producer.send(ORDER)
      }
      assert.equal(await isSigned(balancer, oneway), true)
      const others = async () => (await bodiesIn(admin, 'Orders')).filter(body => body !== ORDER.body).join()
      await until(
        'all are stored',
        async () => (await others()) === 'alone,list 1,list 2,once,one-way,shared 1,shared 2'
      )
    })
  }

  it('is refused at its next send after a change of its user, and goes on with new credentials', async t => {
    const { balancer, admin, log, producerOf } = await setUp(t)
    const credentials = new SessionCredentials(SHOP)
    await using producer = await producerOf(credentials)
    await untilUnsigned(balancer, producer)
    const isRefused = async (cause: RegExp): Promise<void> => {
      const refused = () => assert.rejects(producer.send(ORDER), cause)
      assert.equal(await isSigned(balancer, refused), false)
      assert.equal(await isSigned(balancer, () => Promise.all([refused(), refused()])), false)
    }
    const isAccepted = async () => assert.equal(await isSigned(balancer, () => producer.send(ORDER)), false)

    await admin.access.updateUser('shop', { password: 'second' })
    await isRefused(/User:shop: unknown user or wrong signature/)
    credentials.update({ ...SHOP, secretKey: 'second' })
    await isAccepted()
    await admin.access.updateUser('shop', { userStatus: 'disable' })
    await isRefused(/User:shop is disabled/)
    await admin.access.updateUser('shop', { userStatus: 'enable' })
    await isAccepted()
    await admin.access.revoke('User:shop')
    await isRefused(/User:shop has no permission to access Topic:Orders/)
    await until('the audit log has it', () => log.some(line => /refused SEND_MESSAGES .*User:shop has no/.test(line)))
    await admin.access.deleteUser('shop')
    await isRefused(/User:shop: unknown user/)
    credentials.update(BANK)
    await isRefused(/User:bank has no permission to access Topic:Orders/)
  })

  it('has only its own permissions beside one with another user', async t => {
    const { balancer, producerOf } = await setUp(t)
    await using shop = await producerOf(SHOP)
    await using bank = await producerOf(BANK)
    await untilUnsigned(balancer, shop, ORDER)
    await untilUnsigned(balancer, bank, PAYMENT)
    await Promise.all([
      shop.send(ORDER),
      bank.send(PAYMENT),
      assert.rejects(shop.send(PAYMENT), /User:shop has no permission/),
      assert.rejects(bank.send(ORDER), /User:bank has no permission/)
    ])
  })

  it('signs on a new connection until the broker has named its session', async t => {
    const { balancer, log, producerOf } = await setUp(t)
    await using producer = await producerOf(SHOP)
    for (let round = 0; round < 3; round++) {
      await untilUnsigned(balancer, producer)
      balancer.dropConnections()
      await Promise.all([producer.send(ORDER), producer.send(ORDER)])
    }
    await untilUnsigned(balancer, producer)
    assert.doesNotMatch(log.join('\n'), /authentication failed/)
  })

  it('signs behind a balancer that ends TLS', async t => {
    const { balancer, log, producerOf } = await setUp(t, { endsTls: true })
    await using producer = await producerOf(SHOP)
    await until('a heartbeat has allowed shared frames', async () => {
      await Promise.all([producer.send(ORDER), producer.send(ORDER)])
      return balancer.requests.some(({ code }) => code === SEND_MESSAGES)
    })
    await producer.send(ORDER)
    const sends = balancer.requests.filter(({ code }) => SENDS.has(code))
    assert.ok(sends.every(({ extFields }) => 'Signature' in extFields && !('SessionProof' in extFields)))
    assert.doesNotMatch(log.join('\n'), /refused/)
  })

  it('gives a balancer that hides itself no proof that the broker accepts', async t => {
    const { balancer, producerOf } = await setUp(t, { endsTls: true })
    balancer.hidesItself = true
    await using producer = await producerOf(SHOP)
    await until('a send is refused', () => assert.rejects(producer.send(ORDER), /wrong signature/).then(() => true))
    const { extFields } = balancer.requests.findLast(({ code }) => SENDS.has(code))!
    assert.deepEqual(['SessionProof' in extFields, 'Signature' in extFields], [true, false])
  })
})

function proofFor(socket: TLSSocket): Record<string, string> {
  const mac = createHmac('sha1', ROOT.secretKey).update('\0SessionProof\0').update(bindingOf(socket))
  return { AccessKey: ROOT.accessKey, SessionProof: mac.digest('base64') }
}

/** A connection without our client. */
async function openSession(t: TestContext, port: number, maxVersion?: 'TLSv1.2') {
  const socket = connectWithTls(port, maxVersion)
  socket.on('error', () => undefined)
  t.after(() => socket.destroy())
  await once(socket, 'secureConnect')
  onFrames(socket, response => socket.emit('response', response))
  const invoke = async (code: number, extFields: Record<string, string>, body: Buffer): Promise<number> => {
    const head = { serializeType: 'ROCKETMQ', language: 13, version: 500, opaque: 1, flag: 0 }
    socket.write(encodeFrame({ ...head, code, extFields, body }))
    const [response] = (await once(socket, 'response')) as [NativeFrame]
    return response.code
  }
  const send = (fields: Record<string, string>): Promise<number> =>
    invoke(SEND_MESSAGES, { a: 'PG', c: 'TBW102', d: '4', ...fields }, entriesOf({ topic: 'Orders' }))
  return { proof: proofFor(socket), invoke, send }
}

describe('a session proof', () => {
  it('is valid only for sends, in its own session, with TLS 1.3', async t => {
    const { balancer } = await setUp(t)
    const { SUCCESS, NO_PERMISSION } = ResponseCode
    const own = await openSession(t, balancer.target)
    const other = await openSession(t, balancer.target)
    const old = await openSession(t, balancer.target, 'TLSv1.2')
    assert.equal(await own.send(own.proof), SUCCESS)
    assert.equal(await own.send({ AccessKey: ROOT.accessKey }), NO_PERMISSION)
    assert.equal(await own.send({ ...own.proof, SessionProof: '' }), NO_PERMISSION)
    assert.equal(await own.send({ ...own.proof, AccessKey: SHOP.accessKey }), NO_PERMISSION)
    assert.equal(await own.invoke(RequestCode.GET_BROKER_CONFIG, own.proof, Buffer.alloc(0)), NO_PERMISSION)
    assert.equal(await other.send(own.proof), NO_PERMISSION)
    assert.equal(await old.send(old.proof), NO_PERMISSION)
  })
})

describe('a cluster with TLS', () => {
  it('keeps the order of sends in a hand-over, and a slave still forwards one-way sends', async t => {
    const log: string[] = []
    const directory = new TemporaryDirectory()
    const network = await Network.open(3, directory.path)
    const secured = { auth: { admin: ROOT }, nameServerCredentials: { accessKey: 'nodes', secretKey: 'nodes-secret' } }
    const servers = await Promise.all(
      network.nodes.map(plan => network.startNode({ ...plan, ...secured, onEvent: line => log.push(line) }))
    )
    t.after(async () => {
      await Promise.all(servers.map(server => server.shutdown()))
      network.close()
      directory[Symbol.dispose]()
    })
    // The nodes' certificates are self-signed.
    const tls = { rejectUnauthorized: false }
    const client = { namesrvAddr: network.nameServerAddress, tls, credentials: ROOT }
    await using admin = new Admin(client)
    await admin.start()
    await until('it is ready', async () => (await admin.replicas.readiness(servers[0]!.brokerAddress)).ready)
    await admin.topics.create('Orders')
    await admin.topics.create('Payments')
    const former = (await admin.replicas.get('broker-a')).master!.address
    const next = servers.find(({ brokerAddress }) => brokerAddress !== former)!.brokerAddress

    await using producer = await startProducer(network, { ...client, ...PATIENT })
    const { messageQueue } = await producer.send({ topic: 'Orders', body: '0' })
    let sent = 1
    const sendNext = () => producer.send({ topic: 'Orders', body: String(sent++) }, messageQueue)
    const handedOver = new AbortController()
    const keepSending = async (): Promise<void> => {
      while (!handedOver.signal.aborted) await Promise.all([sendNext(), sendNext(), sendNext()])
      await sendNext()
    }
    await Promise.all([keepSending(), handOverWhenInSync(admin, 'broker-a', next).finally(() => handedOver.abort())])
    await until('all can be read', async () => (await storedIn(admin, 'Orders')).length >= sent)
    const numbers = (await storedIn(admin, 'Orders')).map(({ body }) => Number(body.toString()))
    assert.deepEqual(numbers, [...Array(sent).keys()])

    const stale = new RemotingClient({ tls: parseTls('tls', tls), credentials: new SessionCredentials(ROOT) })
    t.after(() => stale.close())
    const heartbeat = { code: RequestCode.HEART_BEAT, body: encodeHeartbeat('stale', ['PG'], []) }
    assert.ok('channelBinding' in (await stale.invoke(former, heartbeat, { timeoutMs: 20_000 })).extFields)
    const [refused] = await sendEntries(stale, former, true, [{ topic: 'Payments' }])
    assert.match(String(refused!['remark']), /master/)
    const waiter = { isEnded: false, onFailed: () => undefined }
    stale.sendOneway(former, stale.sendTemplate(HEADER, new Compressor(5)), entriesOf({ topic: 'Payments' }), waiter)
    await until('the master has it', async () => (await storedIn(admin, 'Payments')).length === 1)
    assert.doesNotMatch(log.join('\n'), /authentication failed/)

    // What the master refuses of the forwarded sends is counted before the slave lets their producer leave.
    let refusals = 0
    stale.setRequestHandler((_address, { extFields }) => void (refusals += Number(extFields['count'])))
    const astray = entriesOf(...[97, 98, 99].map(queueId => ({ topic: 'Payments', queueId })))
    stale.sendOneway(former, stale.sendTemplate(HEADER, new Compressor(5)), astray, waiter)
    const { producerGroup } = HEADER
    await new BrokerApi(stale).unregisterClient(former, 'stale', { producerGroup }, { timeoutMs: 20_000 })
    assert.equal(refusals, 3)
  })
})
