/**
 * Three nodes on this machine: what forwarding costs, how CPU is shared with one replica group and with three, and idle memory.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { framed, message } from '../__test__/support/clients/grpc.js'
import { sendFields } from '../__test__/support/clients/stale-client.js'
import type { NodeProcess } from '../__test__/support/servers/node-process.js'
import { PATIENT_CLUSTER } from '../__test__/support/servers/patient-cluster.js'
import { Site } from '../__test__/support/servers/site.js'
import { until } from '../__test__/support/until.js'
import { Producer, encodeFrame } from '../ts/index.js'
import { RequestCode } from '../ts/remoting/request-code.js'
import { cpuSeconds, memoryOf } from './e2e/process-usage.js'
import { roundsOption, secondsOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Figures, Scenario } from './runner/scenario.js'
import { tablesByFigure } from './runner/tables.js'

const [topic, body, IN_FLIGHT] = ['Load', Buffer.alloc(1024, 'x'), 256]

/** Sends until `isOver`, and returns how many sends were acknowledged. */
type Load = (isOver: () => boolean) => Promise<number>

/** Frames that are encoded once, as a client of Apache's with an old route sends them. */
const remoting =
  ({ plan }: NodeProcess): Load =>
  async isOver => {
    const head = {
      serializeType: 'ROCKETMQ',
      code: RequestCode.SEND_MESSAGE_V2,
      language: 0,
      version: 493,
      flag: 0
    } as const
    const frames = Array.from({ length: IN_FLIGHT }, (_, opaque) =>
      encodeFrame({ ...head, opaque, extFields: sendFields(topic), body })
    )
    const socket = connect({ host: '127.0.0.1', port: plan.port, noDelay: true })
    socket.write(Buffer.concat(frames))
    let [unread, count, open] = [Buffer.alloc(0), 0, IN_FLIGHT]
    for await (const chunk of socket) {
      unread = Buffer.concat([unread, chunk])
      const next = []
      for (; unread.length >= 4 && unread.length >= 4 + unread.readInt32BE(); count++, open--) {
        assert.equal(unread.readInt16BE(8), 0)
        next.push(frames[unread.readInt32BE(13)]!)
        unread = unread.subarray(4 + unread.readInt32BE())
      }
      if (!isOver()) {
        open += next.length
        socket.write(Buffer.concat(next))
      }
      if (open === 0) break
    }
    return count
  }

const grpc =
  ({ plan }: NodeProcess): Load =>
  async isOver => {
    const session = connectHttp2(`http://127.0.0.1:${plan.grpcPort}`)
    const request = framed('SendMessage', { messages: [message(topic, body)] })
    const path = '/apache.rocketmq.v2.MessagingService/SendMessage'
    const count = await inParallel(isOver, async () => {
      const stream = session.request({ ':method': 'POST', ':path': path, 'x-mq-client-id': 'load' }).end(request)
      const [response] = (await once(stream, 'data')) as [Buffer]
      assert.ok(response.includes('OK'), String(response))
    })
    session.destroy()
    return count
  }

async function inParallel(isOver: () => boolean, send: () => Promise<unknown>): Promise<number> {
  let count = 0
  const sendOn = async (): Promise<void> => {
    for (; !isOver(); count++) await send()
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, sendOn))
  return count
}

async function measure({ nodes }: Site, load: Load, seconds: number): Promise<Figures> {
  const [before, start] = [nodes.map(({ pid }) => cpuSeconds(pid)), performance.now()]
  const count = await load(() => performance.now() - start > seconds * 1000)
  const rate = Math.round(count / ((performance.now() - start) / 1000))
  const figures: Record<string, number> = { 'Messages a second': rate }
  for (const [index, { pid }] of nodes.entries()) {
    figures[`CPU of node ${index + 1}, µs`] = ((cpuSeconds(pid) - before[index]!) / count) * 1e6
  }
  return figures
}

async function prepare(run: Run, cluster: Site, groups: number): Promise<Producer> {
  await until('each master is on its node', async () => {
    const masters = (await cluster.admin.replicas.list()).map(({ master }) => master?.address)
    const ports = cluster.nodes.map(({ plan }, index) => `127.0.0.1:${plan.port + 10 * index}`)
    return groups === 1 || String(masters) === String(ports)
  })
  await cluster.createTopic(topic)
  await sleep(3_000)
  run.note(
    `Idle, replica groups ${groups}: ${cluster.nodes.map(({ pid }) => Math.round(memoryOf(pid).residentMb)).join(', ')} MB`
  )
  const producer = new Producer({ namesrvAddr: cluster.nameServerAddress, producerGroup: 'load' })
  await producer.start()
  return producer
}

async function compare(run: Run): Promise<void> {
  await using one = (await Site.plan({ baseSettings: PATIENT_CLUSTER })).spawn()
  await one.master()
  await one.admin.replicas.handOver('broker-a', { to: one.nodes[0]!.address })
  await using three = (await Site.plan({ groups: 3, baseSettings: PATIENT_CLUSTER })).spawn()
  await using toOne = await prepare(run, one, 1)
  await using toThree = await prepare(run, three, 3)
  const [master, slave] = one.nodes as [NodeProcess, NodeProcess]
  const row = (name: string, nodes: Site, load: Load) => ({
    name,
    measure: () => measure(nodes, load, run.options.number('seconds'))
  })
  await run.measure({
    systems: [{ title: 'ours', start: () => undefined }],
    measurements: [
      row('remoting, direct', one, remoting(master)),
      row('remoting, forwarded', one, remoting(slave)),
      row('gRPC, direct', one, grpc(master)),
      row('gRPC, forwarded', one, grpc(slave)),
      row('our client, 1 group', one, isOver => inParallel(isOver, () => toOne.send({ topic, body }))),
      row('our client, 3 groups', three, isOver => inParallel(isOver, () => toThree.send({ topic, body })))
    ]
  })
}

export const clusterScenario: Scenario = {
  summary: "Forwarded sends, and the nodes' CPU with one replica group and with three",
  options: { rounds: roundsOption(), seconds: secondsOption(3) },
  run: compare,
  report: tablesByFigure
}
