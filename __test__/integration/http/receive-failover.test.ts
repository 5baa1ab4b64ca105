import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, startCluster, startGateway } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { call } from '../../support/gateway.js'
import { type Received, worker } from '../../support/gateway-worker.js'
import { OwnedProcess } from '../../support/owned.js'
import { PATIENT_CLUSTER } from '../../support/servers/patient-cluster.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const INDEX = require.resolve('../../../ts/index.js')
const GATEWAY = `require(process.argv[1])
  .startGateway({ namesrvAddr: process.argv[2] })
  .then(({ url }) => console.log(url))`

test('two gateways lose nothing acknowledged while one is killed and the master fails over', async t => {
  await using cluster = await startCluster({ replicas: 3, config: PATIENT_CLUSTER })
  const namesrvAddr = cluster.nameServerAddress
  await using admin = new Admin({ namesrvAddr })
  await admin.start()
  await admin.topics.create('Orders')
  await using survivor = await startGateway({ namesrvAddr })
  const lines: string[] = []
  const child = new OwnedProcess(process.execPath, ['-e', GATEWAY, INDEX, namesrvAddr], {
    onLine: line => lines.push(line)
  })
  t.after(() => child.kill())
  const victim = { url: await until('the second gateway listens', () => lines[0]) }

  const stored = new Set<string>()
  const acknowledged = new Set<string>()
  const inDoubt = new Set<string>()
  let count = 0
  async function send(gateway: { url: string }): Promise<void> {
    const body = String(count++)
    if ((await call(gateway, '/v1/topics/Orders/messages', { body })).status === 201) stored.add(body)
  }
  async function receive(gateway: { url: string }, invisibleTimeMs = 3_000): Promise<Received[]> {
    const { body } = await worker(gateway, 'Orders', 'billing').poll(
      `max=2&waitMs=200&invisibleTimeMs=${invisibleTimeMs}`
    )
    const messages: Received[] = body.messages ?? []
    for (const message of messages) assert.ok(!acknowledged.has(message.body), `${message.body} came after its ack`)
    return messages
  }
  async function ack(gateway: { url: string }, messages: readonly Received[]): Promise<void> {
    if (messages.length === 0) return
    const { body } = await worker(gateway, 'Orders', 'billing').settle({ ack: messages.map(({ handle }) => handle) })
    for (const [at, message] of messages.entries()) {
      if (body.ack?.[at].status === 200) acknowledged.add(message.body)
      // It may have arrived, and then the message does not come again.
      else if ((body.ack?.[at] ?? body).code !== 'unavailable') inDoubt.add(message.body)
    }
  }
  const held = (gateway: { url: string }, invisibleTimeMs: number) =>
    until('it has messages', async () => {
      await send(gateway)
      const messages = await receive(gateway, invisibleTimeMs)
      return messages.length > 0 && messages
    })

  for (let turn = 0; turn < 20; turn++) {
    const [one, other] = turn % 2 === 0 ? [survivor, victim] : [victim, survivor]
    await Promise.all([send(one), send(other)])
    await ack(other, await receive(one))
  }
  const ofVictim = await held(victim, 600_000)
  const abandoned = await held(victim, 3_000)
  await child.kill()
  let hasStopped = false
  const stopped = (await cluster.master()).stop().finally(() => (hasStopped = true))
  for (let afterwards = 10; afterwards > 0; afterwards -= Number(hasStopped)) {
    await send(survivor)
    await ack(survivor, await receive(survivor))
  }
  await stopped

  await until("the new master takes the killed gateway's handles", async () => {
    await ack(survivor, ofVictim)
    return ofVictim.every(({ body }) => acknowledged.has(body))
  })
  const isDone = async (): Promise<boolean> => {
    await ack(survivor, await receive(survivor))
    const isSettled = [...stored].every(body => acknowledged.has(body) || inDoubt.has(body))
    return isSettled && (await admin.groups.lag('billing')).lag.isZero()
  }
  await until('every stored message is acknowledged', isDone, {
    retryOn: error => !(error instanceof assert.AssertionError)
  })
  assert.ok(stored.size > 45 && abandoned.every(({ body }) => acknowledged.has(body) || inDoubt.has(body)))
})
