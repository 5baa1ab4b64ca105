/**
 * Real processes under load. FAILOVERS (default 30) is the number of elections, SEED repeats a sequence of faults, and FAULTS is a
 * regular expression that selects some. A failed run keeps the nodes' data and logs.
 */
import { createHash, randomInt } from 'node:crypto'
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Network } from '../../ts/cluster/network.js'
import { Admin, type ReplicaGroup } from '../../ts/index.js'
import { until } from '../support/until.js'
import { FAULTS } from './failover/faults.js'
import { Load, TOPIC } from './failover/load.js'
import { judge } from './failover/oracle.js'
import { NodeProcess } from './failover/processes.js'

const failovers = Number(process.env['FAILOVERS'] ?? 30)
const seed = process.env['SEED'] ?? String(randomInt(1_000_000))
const faults = Object.entries(FAULTS).filter(([name]) => new RegExp(process.env['FAULTS'] ?? '').test(name))
const WAIT = { timeoutMs: 30_000 }

let draws = 0
const random = (): number => createHash('sha1').update(`${seed} ${draws++}`).digest().readUInt32BE() / 2 ** 32
const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!

function untilInSync(admin: Admin, nodes: readonly NodeProcess[]): Promise<ReplicaGroup> {
  const expected = nodes
    .map(({ address }) => address)
    .toSorted()
    .join()
  const controllers = nodes.map(({ plan }) => `127.0.0.1:${plan.nameServerPort}`)
  return until(
    `${expected} are in sync`,
    async () => {
      const group = await admin.replicas.get('broker-a', { controllers, signal: AbortSignal.timeout(1_000) })
      const actual = group.replicas.filter(({ inSync }) => inSync).map(({ address, alive }) => alive && address)
      if (group.master === undefined || actual.toSorted().join() !== expected) throw new Error(JSON.stringify(group))
      return group
    },
    WAIT
  )
}

test(`nothing acknowledged is lost in ${failovers} failovers`, { skip: process.platform === 'win32' }, async t => {
  const directory = mkdtempSync(join(tmpdir(), 'rocketmq-failover-'))
  console.log(`SEED=${seed}, data and logs in ${directory}`)
  const network = await Network.open(3, directory)
  const nodes = network.nodes.map((plan, index) => new NodeProcess(index, plan))
  t.after(() => {
    for (const node of nodes) node.signal('SIGKILL')
    network.close()
  })
  await using admin = new Admin({ namesrvAddr: network.nameServerAddress, onError: () => undefined })
  await Promise.all([admin.start(), ...nodes.map(node => node.start())])
  await untilInSync(admin, nodes)
  await until('the topic is created', () => admin.topics.create(TOPIC).then(() => true), WAIT)
  console.log(`idle nodes: ${nodes.map(node => node.residentMegabytes()).join(', ')} MB resident`)

  await using load = new Load(network.nameServerAddress)
  await load.start()
  const settle = async (without?: NodeProcess): Promise<ReplicaGroup> => {
    const group = await untilInSync(
      admin,
      nodes.filter(node => node !== without)
    )
    const target = load.placed.length + 20
    await until('sends are acknowledged', () => load.placed.length >= target, WAIT)
    return group
  }
  const gaps = new Map(faults.map(([name]) => [name, [] as number[]]))
  for (let group = await settle(); group.masterEpoch <= failovers;) {
    const [name, fault] = pick(faults)
    const leaderAddress = await until('there is a leader', () => admin.replicas.leader(), WAIT)
    const leader = nodes.find(({ plan }) => leaderAddress.endsWith(`:${plan.nameServerPort}`))
    if (leader === undefined) continue
    const master = nodes.find(({ address }) => address === group.master!.address)!
    const slave = pick(nodes.filter(node => node !== master))
    appendFileSync(
      join(directory, 'faults.log'),
      `${new Date().toISOString()} ${name}: epoch ${group.masterEpoch}, master ${master.index}, slave ${slave.index}, leader ${leader.index}, after ${load.placed.at(-1)}\n`
    )
    load.takeLongestGapMs()
    await fault({ admin, load, network, nodes, master, slave, leader, random, settle })
    group = await settle()
    gaps.get(name)!.push(load.takeLongestGapMs())
  }

  await load.stopSending()
  // The oracle says what is missing, and why.
  await until('all is delivered', () => load.undelivered().length === 0, WAIT).catch(() => undefined)
  await untilInSync(admin, nodes)
  await Promise.all(nodes.map(node => node.stop('SIGKILL')))
  console.log('longest time without an acknowledged send:')
  for (const [name, times] of gaps) {
    const sorted = times.toSorted((a, b) => a - b)
    if (times.length > 0)
      console.log(`  ${name}: median ${sorted[times.length >> 1]} ms, max ${sorted.at(-1)} ms, n=${times.length}`)
  }
  console.log(
    `${load.promised.size} acknowledged, ${load.consumed.length} consumed, ${load.failures.length} failed`,
    ...load.failures.slice(0, 3)
  )
  judge(
    load,
    network.nodes.map(({ dataDir }) => dataDir)
  )
  rmSync(directory, { recursive: true })
})
