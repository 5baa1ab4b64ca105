/** Sends of 1 KiB with and without ids, beside NATS JetStream, and the broker's memory for many ids. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import { Admin, Producer } from '../ts/index.js'
import { cpuSeconds, memoryOf } from './e2e/process-usage.js'
import { sendAll } from './features/send-all.js'
import { MeasuredBroker } from './features/servers.js'
import { roundsOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Figures, Scenario, System } from './runner/scenario.js'
import { tablesByFigure } from './runner/tables.js'
import { installNats, startNats } from './workloads/systems.js'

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

interface Target {
  readonly pid: number
  readonly messages: number
  send(id?: string): Promise<unknown>
}

async function measure({ pid, messages, send }: Target, withIds: boolean): Promise<Figures> {
  const before = cpuSeconds(pid)
  const rate = await inParallel(messages, () => send(withIds ? randomUUID() : undefined))
  return { 'Messages a second': rate, 'Server CPU a message, µs': ((cpuSeconds(pid) - before) / messages) * 1e6 }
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
async function jetStream(run: Run) {
  const installed = await installNats()
  run.note(typeof installed === 'string' ? installed : installed.version)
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

async function rates(run: Run): Promise<void> {
  await using nats = await jetStream(run)
  await using broker = await MeasuredBroker.start('ours', {})
  await using producer = await producerOn(broker)
  const messages = run.options.count('messages')
  const send = (deduplicationId?: string) => producer.send({ topic, body, deduplicationId })
  const systems: System<Target>[] = [{ title: 'ours', start: () => ({ pid: broker.pid, messages, send }) }]
  if (nats !== undefined) {
    const publish = (msgID?: string) => nats.stream.publish(topic, body, msgID === undefined ? undefined : { msgID })
    systems.push({ title: 'NATS', start: () => ({ pid: nats.pid, messages: messages / 5, send: publish }) })
  }
  await run.measure({
    systems,
    measurements: [
      { name: 'without ids', measure: target => measure(target, false) },
      { name: 'with ids', measure: target => measure(target, true) }
    ]
  })
}

const message = (id: number) => ({ topic, body: 'x', deduplicationId: `order-${id}` })

async function memory(run: Run): Promise<void> {
  const idCount = run.options.count('ids')
  await using broker = await MeasuredBroker.start('ours', {})
  await using producer = await producerOn(broker)
  const show = (what: string): void =>
    run.note(`Memory, ${what}: ${memoryOf(broker.pid).anonymousMb.toFixed(0)} MB anonymous`)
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

export const deduplication: Scenario = {
  summary: 'Sends with ids beside NATS JetStream, and the memory for many ids',
  options: {
    rounds: roundsOption(),
    messages: { help: 'of each measurement; NATS gets a fifth', default: 500_000, quick: 10_000 },
    ids: { help: 'for the memory; a multiple of 1,000', default: 10_000_000, quick: 20_000 }
  },
  async run(run) {
    await rates(run)
    await memory(run)
  },
  report: tablesByFigure
}
