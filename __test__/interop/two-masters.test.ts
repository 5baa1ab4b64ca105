/** Our producer on two plain masters of Apache's, one of which hangs, restarts or loses a connection. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Admin, MessageInit, Producer, ProducerOptions, SendResult } from '../../ts/index.js'
import { RequestCode } from '../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { numbered, startAdmin, startProducer } from '../support/clients/clients.js'
import { updateTopic } from '../support/clients/topics.js'
import { TemporaryDirectory } from '../support/owned.js'
import { freePort } from '../support/ports.js'
import { type Connection, TcpProxy } from '../support/tcp-proxy.js'
import { until } from '../support/until.js'
import { ApacheBroker, type ApacheBrokerOptions, ApacheNameServer } from './helpers/apache-server.js'

allowInFile(OUTAGE)

const topic = 'Orders'
const QUEUES = 4
const KEYS = numbered('key', 16)
const JVM_START = { timeoutMs: 180_000 }
const skip = process.platform === 'win32' && 'Windows has no SIGSTOP'

/** Apache's broker registers the port that it listens on, so only a changed route leads a client to a proxy. */
class RouteRewriter extends TcpProxy {
  constructor(
    private readonly from: string,
    private readonly to: string
  ) {
    super()
    assert.equal(from.length, to.length, 'a frame has to keep its length')
  }

  protected override intercept({ down }: Connection): void {
    down.onBytes = bytes => down.pass(Buffer.from(bytes.toString('latin1').replaceAll(this.from, this.to), 'latin1'))
  }
}

/** Replaces the response to a send with a reset, so that the message is stored and the producer cannot know. */
class Resetter extends TcpProxy {
  resetsLeft = 0

  protected override intercept(connection: Connection): void {
    connection.down.onBytes = bytes => {
      if (this.resetsLeft === 0 || !bytes.includes('queueOffset')) return connection.down.pass(bytes)
      this.resetsLeft--
      connection.reset()
    }
  }
}

const placeOf = ({ messageQueue }: SendResult): string => `${messageQueue.brokerName}:${messageQueue.queueId}`
const isSick = (place: string): boolean => place.startsWith('sick:')

const sendEachKey = (producer: Producer, body: string): Promise<string>[] =>
  KEYS.map(orderingKey => producer.send({ topic, body, orderingKey }).then(placeOf))

/** It retries, because a JVM that has just started may need more than a send's timeout. */
const placesOfKeys = (producer: Producer): Promise<string[]> =>
  until('all keys are acknowledged', () => Promise.all(sendEachKey(producer, 'probe')))

/** Enough to get to every queue. */
const sendWithoutKeys = (producer: Producer, body: string): Promise<string[]> =>
  Promise.all(KEYS.map(() => producer.send({ topic, body }).then(placeOf)))

const SENDS = {
  'an awaited send': (producer: Producer, message: MessageInit) => producer.send(message),
  'a send with a callback': (producer: Producer, message: MessageInit) =>
    new Promise<SendResult>((resolve, reject) =>
      producer.send(message, (error, result) => (error ? reject(error) : resolve(result!)))
    )
}

describe("a producer on two masters of Apache's", () => {
  const directory = new TemporaryDirectory()
  let nameServer: ApacheNameServer
  let healthy: ApacheBroker
  let sick: ApacheBroker
  let sickOptions: ApacheBrokerOptions
  let admin: Admin

  const start = (options: Partial<ProducerOptions> = {}) =>
    startProducer({ nameServerAddress: nameServer.address }, options)

  async function untilRouted(count: number): Promise<void> {
    const isRouted = async () => (await admin.topics.route(topic)).queueDatas.length === count
    await until(`the route has ${count} masters`, isRouted, JVM_START)
  }

  async function whileFrozen(work: () => Promise<void>): Promise<void> {
    process.kill(sick.process.pid, 'SIGSTOP')
    await work().finally(() => process.kill(sick.process.pid, 'SIGCONT'))
  }

  async function countStored(body: string): Promise<number> {
    let count = 0
    for (const { queue, maxOffset } of (await admin.topics.stats(topic)).queues) {
      for await (const message of admin.messages.readRange(queue, 0, maxOffset.toNumber())) {
        if (message.body.toString() === body) count++
      }
    }
    return count
  }

  before(async () => {
    nameServer = await ApacheNameServer.start()
    const nameServerPort = nameServer.port
    sickOptions = { nameServerPort, storeDirectory: directory.path, properties: { brokerName: 'sick' } }
    sick = await ApacheBroker.launch(sickOptions)
    healthy = await ApacheBroker.launch({ nameServerPort, properties: { brokerName: 'healthy' } })
    for (const { port } of [sick, healthy]) {
      const create = () => updateTopic(port, { topic, perm: 6, queues: QUEUES }).then(() => true)
      await until('the topic is created', create, JVM_START)
    }
    admin = await startAdmin({ nameServerAddress: nameServer.address }, { mqClientApiTimeout: 30_000 })
    await untilRouted(2)
  })

  after(async () => {
    for (const each of [admin, sick, healthy, nameServer]) await each?.[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  for (const [name, send] of Object.entries(SENDS)) {
    it(`repeats ${name} in the queue of its key after a reset`, async () => {
      using toBroker = await new Resetter().listen(await freePort())
      using toNameServer = await new RouteRewriter(sick.address, toBroker.address).listen()
      toBroker.target = sick.port
      toNameServer.target = nameServer.port
      await using producer = await start({ namesrvAddr: toNameServer.address, sendMsgTimeout: 30_000 })
      const places = await placesOfKeys(producer)
      const at = places.findIndex(isSick)

      toBroker.resetsLeft = 1
      const result = await send(producer, { topic, body: name, orderingKey: KEYS[at]! })
      assert.equal(toBroker.resetsLeft, 0)
      assert.equal(placeOf(result), places[at])
    })
  }

  it('stores sends with a long timeout once, although a heartbeat times out meanwhile', { skip }, async () => {
    let heartbeats = 0
    await using producer = await start({
      sendMsgTimeout: 60_000,
      heartbeatBrokerInterval: 1000,
      rpcHook: {
        doBeforeRequest(address, { code }) {
          if (address === sick.address && code === RequestCode.HEART_BEAT) heartbeats++
        },
        doAfterResponse() {}
      }
    })
    await placesOfKeys(producer)
    let sent: Promise<unknown> | undefined
    await whileFrozen(async () => {
      heartbeats = 0
      sent = Promise.all([sendWithoutKeys(producer, 'patient'), ...sendEachKey(producer, 'patient')])
      await until('a heartbeat is sent', () => heartbeats > 0)
      // The fault is a pause that outlasts the heartbeat's 3 seconds.
      await sleep(7000)
    })
    await sent
    // A copy would be ahead of these in its queue.
    await Promise.all(sendEachKey(producer, 'last'))
    await until('the last messages can be read', async () => (await countStored('last')) >= KEYS.length)
    assert.equal(await countStored('patient'), 2 * KEYS.length)
  })

  it('avoids a master that hangs, until it responds again', { skip }, async () => {
    await using producer = await start()
    await placesOfKeys(producer)
    await whileFrozen(async () => {
      // Finding the silence may take two timeouts.
      for (let round = 0; round < 2; round++) await Promise.allSettled([sendWithoutKeys(producer, 'early')])
      for (let round = 0; round < 20; round++) {
        await sleep(250)
        await sendWithoutKeys(producer, 'avoiding')
      }
      assert.equal((await admin.topics.route(topic)).queueDatas.length, 2, 'the name server has not noticed')
    })
    await until('it gets sends again', async () => (await sendWithoutKeys(producer, 'back')).some(isSick))
    assert.equal(await countStored('avoiding'), 20 * KEYS.length)
  })

  it('keeps each key in its queue while a master restarts', async () => {
    await using producer = await start()
    const places = await placesOfKeys(producer)
    await sick[Symbol.asyncDispose]()
    // Apache's name server has forgotten it, so only a client that has seen it can say that it is missing.
    await until('it has left', async () => (await admin.brokers.list()).length === 1, JVM_START)
    await assert.rejects(admin.topics.stats(topic), /broker sick is absent/)

    // The failures of the first round make the producer read the route without that master.
    const expected = places.map(place => (isSick(place) ? 'failed' : place))
    for (let round = 0; round < 2; round++) {
      const outcomes = await Promise.all(sendEachKey(producer, 'away').map(sent => sent.catch(() => 'failed')))
      assert.deepEqual(outcomes, expected)
    }

    sick = await ApacheBroker.launch({ ...sickOptions, port: sick.port })
    await untilRouted(2)
    // On a busy machine, a JVM may take longer to start than keys wait.
    await until('it gets sends again', async () => (await placesOfKeys(producer)).some(isSick))
    assert.deepEqual(await placesOfKeys(producer), places)
  })
})
