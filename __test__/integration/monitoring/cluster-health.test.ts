/** What operators see of a cluster that loses its nodes one by one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { showFailover } from '../../../ts/console/brokers.js'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

async function run(exitCode: number, ...command: string[]): Promise<string> {
  await using child = cli(...command)
  assert.equal(await child.exited(), exitCode, child.stdout + child.stderr)
  return child.stdout
}

async function get({ metricsAddress }: Server, path: string): Promise<string> {
  const response = await fetch(`http://${metricsAddress}${path}`)
  return `${response.status} ${await response.text()}`
}

test('readiness, doctor, console and metrics show each node that is lost, and when sends stop', async t => {
  const directory = new TemporaryDirectory()
  const network = await Network.open(3, directory.path)
  const start = (index: number): Promise<Server> => network.startNode({ ...network.nodes[index], metricsPort: 0 })
  const servers = await Promise.all([0, 1, 2].map(start))
  t.after(async () => {
    await Promise.all(servers.map(server => server.shutdown()))
    network.close()
    directory[Symbol.dispose]()
  })
  const doctor = (): Promise<string> => run(1, 'doctor', '-n', network.nameServerAddress)
  await using admin = new Admin({ namesrvAddr: network.nameServerAddress })
  await admin.start()
  await until('all are ready', async () =>
    (await Promise.all(servers.map(server => get(server, '/ready')))).every(text => text === '200 ready\n')
  )
  const controllers = network.nameServerAddress.split(';')
  const states = await admin.replicas.controllers({ controllers: controllers.slice(0, 1) })
  assert.deepEqual(states.map(({ state }) => state).sort(), ['follower', 'follower', 'leader'])

  const { address } = (await admin.replicas.get('broker-a')).master!
  const master = servers.find(({ brokerAddress }) => brokerAddress === address)!
  const [first, second] = [...servers.keys()].filter(index => servers[index] !== master) as [number, number]
  const [lost, lostController] = [servers[first]!.brokerAddress, controllers[first]]
  await servers[first]!.shutdown()
  assert.match(await get(master, '/ready'), /^503 not ready: .*\(unreachable\)/)
  await run(1, 'ready', master.brokerAddress)
  const isDown = new RegExp(`^rocketmq_replica_alive.*replica="${lost}".* 0`, 'm')
  await until('it is down', async () => isDown.test(await get(master, '/metrics')))
  assert.match(await get(master, '/metrics'), /state="unreachable".* 1.*^rocketmq_replica_alive/ms)
  const findings = await doctor()
  for (const text of [
    `controller ${lostController} does not respond`,
    `(${lost}) is down`,
    `(${address}) accepts sends`
  ]) {
    assert.ok(findings.includes(text), findings)
  }
  assert.equal((await showFailover(admin, {})).controllers[first]!.state, 'unreachable')

  const waiting = run(0, 'ready', lost, '--wait', '1m')
  servers[first] = await start(first)
  await waiting
  assert.ok((await admin.replicas.get('broker-a')).replicas.every(({ inSync, eligible }) => inSync && eligible))

  await Promise.all([first, second].map(index => servers[index]!.shutdown()))
  await until('it accepts no sends', async () => /^rocketmq_accepts_sends\S* 0/m.test(await get(master, '/metrics')))
  assert.match(await doctor(), /^FAULT .*(accepts no sends|sends fail)/m)
})

test('a send with default options reports the slave that is away, and so does doctor', async () => {
  await using master = await startServer({ metricsPort: 0, config: { brokerRole: 'SYNC_MASTER' } })
  await using producer = await startProducer(master)
  assert.equal((await producer.send({ topic: 'Orders', body: '1' })).sendStatus, 'FLUSH_SLAVE_TIMEOUT')
  assert.match(
    await run(1, 'doctor', '-n', master.nameServerAddress),
    /^FAULT .*FLUSH_SLAVE_TIMEOUT: it needs 2 replicas/m
  )
  assert.match(await get(master, '/metrics'), /^rocketmq_send_obstacle.*cause="too_few_replicas".* 1/m)
  assert.match(await get(master, '/ready'), /^503/)
})
