/** What mqadmin shows of our consumers of each kind, and does with them, at Apache's broker and at ours. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { LitePullConsumer, Producer, PushConsumer } from '../../ts/index.js'
import { UNACKNOWLEDGED, allowInFile } from '../support/background-errors.js'
import { updateTopic } from '../support/clients/topics.js'
import { NativeNameServer, NativeServer } from '../support/servers/native-server.js'
import { until } from '../support/until.js'
import { JavaClient } from './helpers/java-client.js'
import { sharedApache, type SharedServer } from './helpers/shared-apache.js'

allowInFile(UNACKNOWLEDGED)

const COUNT = 20
const KINDS = ['concurrent', 'orderly', 'pulling'] as const

interface Running extends AsyncDisposable {
  readonly clientId: string
  /** The bodies that came. */
  readonly received: string[]
}

async function start(kind: (typeof KINDS)[number], namesrvAddr: string, topic: string): Promise<Running> {
  const received: string[] = []
  const options = {
    namesrvAddr,
    consumerGroup: topic,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    persistConsumerOffsetInterval: 100
  } as const
  if (kind === 'pulling') {
    const consumer = new LitePullConsumer(options)
    consumer.subscribe(topic)
    await consumer.start()
    const loop = (async () => {
      for await (const { body } of consumer.messages()) received.push(body.toString())
    })()
    return {
      clientId: consumer.clientId!,
      received,
      [Symbol.asyncDispose]: async () => {
        await consumer.shutdown()
        await loop
      }
    }
  }
  const consumer = new PushConsumer(options)
  consumer.subscribe(topic)
  const listener = (message: { readonly body: Buffer }): void => void received.push(message.body.toString())
  if (kind === 'orderly') consumer.eachMessage(listener, { orderly: true })
  else consumer.eachMessage(listener)
  await consumer.start()
  return { clientId: consumer.clientId!, received, [Symbol.asyncDispose]: () => consumer.shutdown() }
}

for (const whose of ["Apache's", 'our'] as const) {
  describe(`mqadmin and our consumers at ${whose} broker`, () => {
    let names: SharedServer | NativeNameServer
    let broker: SharedServer | NativeServer
    let java: JavaClient
    let producer: Producer

    before(async () => {
      java = await JavaClient.start()
      if (whose === 'our') {
        names = await NativeNameServer.start()
        broker = await NativeServer.start({ nameServerPort: names.port })
      } else [names, broker] = await sharedApache()
      producer = new Producer({ namesrvAddr: names.address, producerGroup: 'tools' })
      await producer.start()
    })

    after(async () => {
      await producer?.shutdown()
      for (const each of [java, broker, names]) await each?.[Symbol.asyncDispose]()
    })

    for (const kind of KINDS) {
      it(`shows and resets a member that is ${kind}`, async () => {
        const topic = `Tools_${kind}`
        const mqadmin = (command: string, ...words: string[]): Promise<string> =>
          java.mqadmin(command, '-n', names.address, '-g', topic, ...words)
        await updateTopic(broker.port, { topic, perm: 6, queues: 2 })
        for (let i = 0; i < COUNT; i++) await producer.send({ topic, body: String(i) })
        await using consumer = await start(kind, names.address, topic)
        await until('all messages come', () => consumer.received.length === COUNT)

        const row = (queue: number): RegExp => new RegExp(`\n${topic} +\\S+ +${queue} +10 +10 +0 `)
        await until('the offsets are stored', async () => {
          const progress = await mqadmin('consumerProgress')
          return row(0).test(progress) && row(1).test(progress)
        })

        const connection = await mqadmin('consumerConnection')
        const type = kind === 'pulling' ? 'CONSUME_ACTIVELY' : 'CONSUME_PASSIVELY'
        assert.match(connection, new RegExp(`${consumer.clientId} +\\S+ +NODE_JS +V5_5_0[^]+ConsumeType: ${type}`))
        assert.match(connection, new RegExp(`${topic} +\\*`))

        assert.match(await mqadmin('consumerStatus'), new RegExp(`${consumer.clientId} +V5_5_0[^]+Rebalance OK`))
        const status = await mqadmin('consumerStatus', '-i', consumer.clientId)
        assert.match(status, new RegExp(`#Consumer Offset#[^]*\n${topic} +\\S+ +0 +10`))

        consumer.received.length = 0
        const reset = await mqadmin('resetOffsetByTime', '-t', topic, '-s', '0')
        assert.match(reset, /#offset *\n\S+ +[01] +0 *\n\S+ +[01] +0 /)
        await until('all messages come again', () => consumer.received.length >= COUNT)
        assert.deepEqual(
          consumer.received.toSorted((a, b) => Number(a) - Number(b)),
          Array.from({ length: COUNT }, (_, i) => String(i))
        )
      })
    }
  })
}
