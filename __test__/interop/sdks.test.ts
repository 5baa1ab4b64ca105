/** Apache's gRPC SDKs, on their default settings, on one of our brokers with users and permissions. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { Admin, Producer, type Server, startServer } from '../../ts/index.js'
import '../support/background-errors.js'
import { TemporaryDirectory } from '../support/owned.js'
import { repositoryRoot } from '../support/repository.js'
import { until } from '../support/until.js'
import { JavaClient } from './helpers/java-client.js'
import { SDK_LANGUAGES, Sdk, pythonSdkPath } from './helpers/sdks.js'

const ROOT = { accessKey: 'root', secretKey: 'root-secret' }
const SHOP = { accessKey: 'shop', secretKey: 'shop-secret' }
const bodies = (messages: readonly { body: string }[]) => messages.map(({ body }) => body)

for (const language of SDK_LANGUAGES) {
  describe(`Apache's SDK for ${language}`, () => {
    let server: Server
    let admin: Admin
    let sdk: Sdk
    /** Topics and groups are created on first use. */
    const on = (name: string) => ({
      ...SHOP,
      endpoints: server.grpcAddress!,
      topic: `Shop${name}`,
      group: `shop${name}`
    })

    before(async () => {
      const config = { recallMessageEnable: true, transactionTimeOut: 6_000, transactionCheckInterval: 500 }
      server = await startServer({ grpcPort: 0, auth: { admin: ROOT }, config })
      admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials: ROOT })
      await admin.start()
      await admin.access.createUser('shop', { password: SHOP.secretKey })
      await admin.access.allow('User:shop', [
        { resource: 'Topic:Shop*', actions: ['Pub', 'Sub'], decision: 'Allow' },
        { resource: 'Group:shop*', actions: ['Sub'], decision: 'Allow' }
      ])
      sdk = await Sdk.start(language)
      // The first client loads the SDK, which should not count against the request timeouts of the others.
      await until('the SDK connects', () => sdk.producer(on('WarmUp')))
    })

    after(async () => {
      await sdk?.[Symbol.asyncDispose]()
      await admin.shutdown()
      await server.shutdown()
    })

    describe('on our broker', { concurrency: 4 }, () => {
      it('sends, filters, receives again what it did not acknowledge, and is listed by the tools', async () => {
        const producer = await sdk.producer(on('Normal'))
        const sent = { body: 'grüße', tag: 'paid', keys: ['k1'], properties: { region: 'eu' } }
        await producer.send({ body: 'other', tag: 'open' })
        const { id } = await producer.send(sent)
        const consumer = await sdk.simpleConsumer({ ...on('Normal'), filter: 'paid' })
        assert.deepEqual(await consumer.take(1, false), [{ ...sent, id, attempt: 1 }])
        assert.deepEqual(await consumer.take(1), [{ ...sent, id, attempt: 2 }])
        const { connections } = (await admin.groups.members('shopNormal'))!
        assert.deepEqual(
          connections.map(member => member.language),
          [language === 'Go' ? 'GO' : language.replace('.', '_').toUpperCase()]
        )
        assert.ok((await admin.groups.lag('shopNormal')).lag.isZero())
        await consumer.close()
        await until('it has left', async () => (await admin.groups.members('shopNormal')) === undefined)
      })

      it('receives what a remoting producer compressed', async () => {
        const body = 'compressible '.repeat(1_000)
        await using producer = new Producer({
          namesrvAddr: server.nameServerAddress,
          producerGroup: 'p',
          credentials: SHOP
        })
        await producer.start()
        await producer.send({ topic: 'ShopCompressed', body })
        assert.deepEqual(bodies(await (await sdk.simpleConsumer(on('Compressed'))).take(1)), [body])
      })

      it('retries in a push consumer, until the message is a dead letter', async () => {
        await admin.groups.create('shopPush', { retryMaxTimes: 1 })
        const producer = await sdk.producer(on('Push'))
        for (const body of ['fail', 'fine']) await producer.send({ body })
        const pushed = await sdk.pushConsumer(on('Push'))
        await until('there is a dead letter', async () => (await admin.messages.countDeadLetters('shopPush')) === 1)
        await until('all deliveries are reported', () => pushed.length >= 3)
        assert.deepEqual(pushed.map(({ body, attempt }) => `${body} ${attempt}`).sort(), ['fail 1', 'fail 2', 'fine 1'])
      })

      it('keeps the order of a message group, past a message that becomes a dead letter', async () => {
        await admin.groups.create('shopFifo', { consumeMessageOrderly: true, retryMaxTimes: 0 })
        const producer = await sdk.producer(on('Fifo'))
        const sent = Array.from({ length: 40 }, (_, index) => (index === 5 ? 'fail' : String(index)))
        for (const body of sent) await producer.send({ body, messageGroup: 'order-7' })
        const pushed = await sdk.pushConsumer(on('Fifo'))
        await until('all are consumed', () => pushed.length >= sent.length)
        assert.deepEqual(bodies(pushed), sent)
        assert.equal(await until('there is a dead letter', () => admin.messages.countDeadLetters('shopFifo')), 1)
      })

      it('delays a message, and recalls another', async () => {
        const producer = await sdk.producer(on('Delay'))
        const deliverAtMs = Math.ceil(Date.now() / 1_000) * 1_000 + 5_000
        await producer.recall((await producer.send({ body: 'recalled', deliverAtMs })).recallHandle)
        await producer.send({ body: 'delayed', deliverAtMs: deliverAtMs + 1_000 })
        assert.deepEqual(bodies(await (await sdk.simpleConsumer(on('Delay'))).take(1)), ['delayed'])
        assert.ok(Date.now() >= deliverAtMs)
      })

      it('commits, rolls back, and responds to the check of an open transaction', async () => {
        const producer = await sdk.producer(on('Transaction'))
        for (const transaction of ['rollback', 'commit', 'open'] as const)
          await producer.send({ body: transaction, transaction })
        const consumer = await sdk.simpleConsumer(on('Transaction'))
        assert.deepEqual(bodies(await consumer.take(2)).sort(), ['commit', 'open'])
      })

      it('receives higher priorities first', async () => {
        await admin.topics.create('ShopPriority', { attributes: { 'message.type': 'PRIORITY' } })
        const producer = await sdk.producer(on('Priority'))
        for (const priority of [1, 7, 3]) await producer.send({ body: String(priority), priority })
        assert.deepEqual(bodies(await (await sdk.simpleConsumer(on('Priority'))).take(3)), ['7', '3', '1'])
      })

      it('is refused with a wrong password, and for a topic without permission', async () => {
        for (const [options, cause] of [
          [{ secretKey: 'wrong' }, /wrong signature/],
          [{ topic: 'Payroll' }, /no permission to access Topic:Payroll/]
        ] as const) {
          // Python reports it at the first send; only Java and Go pass the cause on.
          const sent = sdk.producer({ ...on('WarmUp'), ...options }).then(producer => producer.send({ body: 'x' }))
          await assert.rejects(sent, language === 'Java' || language === 'Go' ? cause : /failed to fetch topic/i)
        }
      })
    })
  })
}

it("Start() of Apache's SDK for Go returns an error when its settings are refused", async () => {
  await using server = await startServer({ grpcPort: 0, auth: { admin: ROOT } })
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials: ROOT })
  await admin.start()
  await admin.topics.create('Orders')
  await admin.access.createUser('shop', { password: SHOP.secretKey })
  // The route is allowed, and the group in the settings is not.
  await admin.access.allow('User:shop', [{ resource: 'Topic:Orders', actions: ['Sub'], decision: 'Allow' }])
  await using sdk = await Sdk.start('Go')
  const options = { ...SHOP, endpoints: server.grpcAddress!, topic: 'Orders', group: 'billing' }
  const outcomes: string[] = []
  for (const started of [sdk.simpleConsumer(options), sdk.pushConsumer(options)]) {
    started.then(
      () => outcomes.push('started'),
      (error: Error) => outcomes.push(error.message)
    )
  }
  await until('Start() returns', () => outcomes.length === 2)
  for (const outcome of outcomes) assert.match(outcome, /failed to sync settings/)
})

it('mqadmin lists a gRPC consumer, shows its threads, and has it consume a message', async () => {
  await using server = await startServer({ grpcPort: 0 })
  await using sdk = await Sdk.start('Java')
  await using java = await JavaClient.start()
  const options = { endpoints: server.grpcAddress!, topic: 'Orders', group: 'billing' }
  const { id } = await (await until('the SDK connects', () => sdk.producer(options))).send({ body: 'tea' })
  const pushed = await sdk.pushConsumer(options)
  await until('it is consumed', () => pushed.length === 1)
  const mqadmin = (command: string) => java.mqadmin(...command.split(' '), '-n', server.nameServerAddress)
  const connections = await mqadmin('consumerConnection -g billing')
  const [, clientId] = /^(\S+) .* JAVA /m.exec(connections)!
  assert.match(connections, /Orders +\*/)
  assert.match(await mqadmin('producerConnection -g Orders -t Orders'), / JAVA /)
  assert.match(await mqadmin('consumerProgress'), /^billing +1 /m)
  assert.match(await mqadmin(`consumerStatus -g billing -i ${clientId} -s`), /GRPC_V2.*SdkDriver/s)
  assert.match(await mqadmin(`queryMsgByUniqueKey -t Orders -i ${id} -g billing -d ${clientId}`), /CR_SUCCESS/)
  await until('it is consumed again', () => pushed.length === 2)
})

it('the Python example bills its orders', async () => {
  await using server = await startServer({ grpcPort: 0 })
  using home = new TemporaryDirectory()
  // As in the driver, the SDK must not point a socket at a public address.
  const script = `import runpy, sys
from rocketmq.v5.util.misc import Misc
Misc.get_local_ip = staticmethod(lambda: "127.0.0.1")
runpy.run_path(sys.argv[1])`
  const env = { ...process.env, HOME: home.path, PYTHONPATH: await pythonSdkPath(), ENDPOINTS: server.grpcAddress }
  const example = join(repositoryRoot(), 'examples', 'python', 'main.py')
  const { stdout } = await promisify(execFile)('python3', ['-c', script, example], { env })
  assert.deepEqual(stdout.trim().split('\n').sort(), ['billed cocoa', 'billed coffee', 'billed tea'])
})
