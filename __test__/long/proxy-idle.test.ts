/** Apache's proxy forgets a client, and closes its connections, after two minutes without a request. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Producer, PushConsumer, SimpleConsumer, startGateway } from '../../ts/index.js'
import { ProxiedCluster } from '../interop/helpers/proxied-cluster.js'
import { worker } from '../support/gateway-worker.js'
import { until } from '../support/until.js'

const IDLE_MS = 180_000

test("workers, a SimpleConsumer and a gateway receive after three idle minutes behind Apache's proxy", async () => {
  await using cluster = await ProxiedCluster.start()
  const topics = ['Polling', 'Paused', 'Simple', 'OverHttp']
  for (const topic of topics) await cluster.createJobs(topic)
  const common = { ...cluster.proxied, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
  const done: string[] = []

  async function startWorker(topic: string): Promise<PushConsumer> {
    const consumer = new PushConsumer({ ...common, consumerGroup: topic, consumeMode: 'POP' })
    consumer.subscribe(topic, '*', ({ body }) => void done.push(String(body)))
    await consumer.start()
    return consumer
  }

  await using _ = await startWorker('Polling')
  await using paused = await startWorker('Paused')
  await using simple = new SimpleConsumer({ ...common, consumerGroup: 'Simple' })
  simple.subscribe('Simple')
  await simple.start()
  await using gateway = await startGateway(cluster.proxied)
  const overHttp = worker(gateway, 'OverHttp', 'OverHttp')
  await using producer = new Producer({ ...cluster.direct, producerGroup: 'producers' })
  await producer.start()

  async function runJobs(round: string): Promise<void> {
    done.length = 0
    for (const topic of topics) await producer.send({ topic, body: `${topic} ${round}` })
    const message = await until('it arrives', async () => (await simple.receive())[0], { retryOn: () => false })
    assert.equal(await simple.ack(message), true)
    const job = await overHttp.next()
    assert.equal((await overHttp.settle({ ack: [job.handle] })).status, 200)
    await until('the workers have run their jobs', () => done.length >= 2)
    assert.deepEqual(
      [...done, String(message.body), job.body].toSorted(),
      topics.map(topic => `${topic} ${round}`).toSorted()
    )
  }

  await runJobs('before')
  paused.pause()
  await pause(IDLE_MS)
  paused.resume()
  await runJobs('after')
})
