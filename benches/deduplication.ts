/**
 * Sends of 1 KiB with and without an id on every message, beside NATS JetStream, and the broker's memory for many ids.
 *
 * `node build/benches/deduplication.js [rounds: 3] [messages of a round: 500000] [ids for the memory: 10000000]`; Linux only, NATS needs Go or nats-server.
 */
import './optimized-addon.js'
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import { Admin, Producer } from '../ts/index.js'
import { cpuSeconds, memoryOf } from './e2e/process-usage.js'
import { sendAll } from './features/send-all.js'
import { MeasuredBroker } from './features/servers.js'
import { installNats, startNats } from './workloads/systems.js'

const [rounds = 3, count = 500_000, idCount = 10_000_000] = process.argv.slice(2).map(Number)
const [topic, body, IN_FLIGHT] = ['Load', Buffer.alloc(1024, 'x'), 1_024]

/** What is used of the package `nats`. */
interface Nats {
  connect(options: { servers: string }): Promise<{
    jetstreamManager(): Promise<{ streams: { add(config: object): Promise<unknown> } }>
    jetstream(options: { timeout: number }): {
      publish(subject: string, body: Uint8Array, options?: { msgID: string }): Promise<unknown>
    }
    close(): Promise<void>
  }>
}

async function producerOn(broker: MeasuredBroker): Promise<Producer> {
  await using admin = new Admin({ namesrvAddr: broker.nameServer })
  await admin.start()
  await admin.topics.create(topic, { attributes: { 'deduplication.window.ms': '86400000' } })
  const producer = new Producer({ namesrvAddr: broker.nameServer, producerGroup: 'load', sendMsgTimeout: 30_000 })
  await producer.start()
  return producer
}

async function report(name: string, pid: number, messages: number, run: () => Promise<number>): Promise<void> {
  const before = cpuSeconds(pid)
  const rate = await run()
  const cpu = ((cpuSeconds(pid) - before) / messages) * 1e6
  console.log(`${name.padEnd(16)}${rate.toFixed(0).padStart(8)} a second, ${cpu.toFixed(1)} µs of the server's CPU`)
}

async function inParallel(messages: number, send: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  let left = messages
  const sender = async (): Promise<void> => {
    while (left-- > 0) await send()
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, sender))
  return (messages / (performance.now() - startedAt)) * 1_000
}

/** JetStream with one stream, or undefined if NATS cannot be installed. */
async function jetStream() {
  const installed = await installNats()
  console.log(typeof installed === 'string' ? installed : installed.version)
  if (typeof installed === 'string') return undefined
  const server = await startNats()
  const connection = await (createRequire(__filename)(server.client) as Nats).connect({ servers: server.address })
  await (await connection.jetstreamManager()).streams.add({ name: topic, subjects: [topic], storage: 'file' })
  return {
    pid: server.pids[0]!,
    stream: connection.jetstream({ timeout: 30_000 }),
    async [Symbol.asyncDispose]() {
      await connection.close()
      await server[Symbol.asyncDispose]()
    }
  }
}

async function rates(): Promise<void> {
  await using nats = await jetStream()
  await using broker = await MeasuredBroker.start('ours', {})
  await using producer = await producerOn(broker)
  const fewer = count / 5
  for (let round = 0; round < rounds; round++) {
    await report('ours', broker.pid, count, () => inParallel(count, () => producer.send({ topic, body })))
    await report('ours, with ids', broker.pid, count, () =>
      inParallel(count, () => producer.send({ topic, body, deduplicationId: randomUUID() }))
    )
    if (nats === undefined) continue
    await report('NATS', nats.pid, fewer, () => inParallel(fewer, () => nats.stream.publish(topic, body)))
    await report('NATS, with ids', nats.pid, fewer, () =>
      inParallel(fewer, () => nats.stream.publish(topic, body, { msgID: randomUUID() }))
    )
  }
}

const message = (id: number) => ({ topic, body: 'x', deduplicationId: `order-${id}` })

async function memory(): Promise<void> {
  await using broker = await MeasuredBroker.start('ours', {})
  await using producer = await producerOn(broker)
  const show = (what: string): void =>
    console.log(`${what}: ${memoryOf(broker.pid).anonymousMb.toFixed(0)} MB anonymous`)
  await sendAll(idCount / 10, ended => producer.send({ topic, body: 'x' }, ended))
  show('no ids')
  let sent = 0
  for (const total of [idCount / 10, idCount]) {
    const rate = await sendAll(total - sent, ended => producer.send(message(sent++), ended))
    show(`${total} ids, sent at ${rate.toFixed(0)} a second`)
  }
  await broker.stop()
  show(`restarted in ${(await broker.start()).toFixed(0)} ms`)
  for (let id = 0; id < idCount; id += idCount / 1_000) assert.ok((await producer.send(message(id))).duplicate)
}

rates()
  .then(memory)
  .catch((error: unknown) => {
    console.error(error)
    process.exitCode = 1
  })
