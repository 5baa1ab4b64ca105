/** What takes a producer more than one request: transactions, and requests that a consumer replies to. */
import { createReplyMessage, getReplyToClient, Producer, PushConsumer, TransactionProducer } from '../../ts/index.js'
import type { Side } from '../e2e/servers.js'
import type { Run } from '../runner/run.js'
import { median } from '../runner/statistics.js'
import type { Figures } from './figures.js'
import { MeasuredBroker } from './servers.js'

const TOPIC = 'RoundTrips'
const BODY = Buffer.alloc(128, 'x')

/** Transactions that commit, 64 at a time. */
export async function measureTransactions(run: Run, side: Side): Promise<Figures> {
  await using broker = await MeasuredBroker.start(side, {})
  await using producer = new TransactionProducer({
    namesrvAddr: broker.nameServer,
    producerGroup: 'transactions',
    sendMsgTimeout: 10_000,
    transactionListener: { checkLocalTransaction: () => 'COMMIT_MESSAGE' }
  })
  await producer.start()
  return await roundTrips(run, `${side} (transactions)`, 64, async () => {
    await producer.sendMessageInTransaction({ topic: TOPIC, body: BODY }, () => 'COMMIT_MESSAGE')
  })
}

/** Requests whose replies come from a consumer of this process: `atOnce` at a time. */
export async function measureRequests(run: Run, side: Side, atOnce: number): Promise<Figures> {
  await using broker = await MeasuredBroker.start(side, {})
  const namesrvAddr = broker.nameServer
  await using producer = new Producer({ namesrvAddr, producerGroup: 'requests', sendMsgTimeout: 10_000 })
  await producer.start()
  await producer.send({ topic: TOPIC, body: 'creates the topic' })
  await using consumer = new PushConsumer({
    namesrvAddr,
    consumerGroup: 'repliers',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
  })
  consumer.subscribe(TOPIC)
  consumer.registerMessageListener(async requests => {
    for (const request of requests) {
      if (getReplyToClient(request) !== undefined) await producer.send(createReplyMessage(request, request.body))
    }
  })
  await consumer.start()
  return await roundTrips(run, `${side} (${atOnce} requests)`, atOnce, async () => {
    await producer.request({ topic: TOPIC, body: BODY }, 10_000)
  })
}

/** So many callers, each of which waits for the end of its call before the next. */
async function roundTrips(run: Run, what: string, callers: number, call: () => Promise<void>): Promise<Figures> {
  const takeUntil = async (end: number) => {
    const times: number[] = []
    const caller = async () => {
      for (let before = performance.now(); before < end;) {
        await call()
        const after = performance.now()
        times.push(after - before)
        before = after
      }
    }
    await Promise.all(Array.from({ length: callers }, caller))
    return times
  }
  await run.warmUp(what, async seconds => (await takeUntil(performance.now() + seconds * 1_000)).length / seconds)
  const startedAt = performance.now()
  const times = await takeUntil(startedAt + run.options.number('seconds') * 1_000)
  return { 'per s': (times.length / (performance.now() - startedAt)) * 1_000, 'median ms': median(times) }
}
