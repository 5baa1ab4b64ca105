/** A server with a producer and an `Admin`, for the tests of what a consumer group owns. */
import {
  Admin,
  type MessageExt,
  type Server,
  type ServerOptions,
  SimpleConsumer,
  type SimpleConsumerOptions,
  startServer
} from '../../../ts/index.js'
import { rawCommand } from '../clients/raw-command.js'
import { until } from '../until.js'
import { startProducer } from '../clients/clients.js'
import { LONG_MS } from '../clients/pulling.js'

export const FROM_FIRST = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const

export const portOf = ({ brokerAddress }: Server) => Number(brokerAddress.split(':')[1])

/** Each topic has one queue. */
export async function setUp(topics: readonly string[], options: ServerOptions = {}) {
  const server = await startServer(options)
  const namesrvAddr = server.nameServerAddress
  const admin = new Admin({ namesrvAddr })
  await admin.start()
  const producer = await startProducer(server, { sendMsgTimeout: LONG_MS })
  for (const topic of topics) await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })

  async function join(consumerGroup: string, topic: string, filter = '*', more: Partial<SimpleConsumerOptions> = {}) {
    const consumer = new SimpleConsumer({
      namesrvAddr,
      consumerGroup,
      mqClientApiTimeout: LONG_MS,
      ...FROM_FIRST,
      ...more
    })
    consumer.subscribe(topic, filter)
    await consumer.start()
    return consumer
  }
  const raw = (code: number, fields: Record<string, unknown>, body?: Uint8Array) =>
    rawCommand(
      portOf(server),
      code,
      Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, `${value}`])),
      body
    )
  const lagOf = async (group: string) => (await admin.groups.lag(group)).lag.toNumber()

  return {
    server,
    admin,
    producer,
    join,
    raw,
    lagOf,
    untilHeld: (consumerGroup: string, topic: string, count: number) =>
      until(`${count} pops are held`, async () => {
        const { extFields } = await raw(200_055, { consumerGroup, topic, queueId: -1 })
        return extFields?.['pollingNum'] === String(count)
      }),
    /** Leaves a POP retry of a new message waiting, and the group without members. */
    async leavePopRetry(group: string, topic: string, body: string) {
      await producer.send({ topic, body })
      await using consumer = await join(group, topic)
      await consumer.nack(await next(consumer), { delayMs: 0 })
      await until('the retry is stored', async () => {
        const { queues } = await admin.groups.lag(group)
        return queues.some(({ queue, lag }) => queue.topic === `%RETRY%${group}_${topic}` && lag.gt(0))
      })
    },
    async [Symbol.asyncDispose]() {
      for (const each of [producer, admin, server]) await each.shutdown()
    }
  }
}

export async function next(consumer: SimpleConsumer): Promise<MessageExt> {
  return (await consumer.receive({ waitMs: LONG_MS }))[0]!
}
