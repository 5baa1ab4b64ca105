/**
 * Real processes under load. FAILOVERS (default 30) is the number of elections, SEED repeats a sequence of faults, and FAULTS is a
 * regular expression that selects some. A failed run keeps the nodes' data and logs.
 */
import { execFileSync } from 'node:child_process'
import { createHash, randomInt } from 'node:crypto'
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Admin, ReplicaGroup } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import type { NodeProcess } from '../support/servers/node-process.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'
import { FAULTS } from './failover/faults.js'
import { Load, NODE_SETTINGS, TOPIC } from './failover/load.js'
import { judge } from './failover/oracle.js'
import { TearingProxy } from './failover/tearing-proxy.js'

allowInFile(OUTAGE)

const failovers = Number(process.env['FAILOVERS'] ?? 30)
const seed = process.env['SEED'] ?? String(randomInt(1_000_000))
const faults = Object.entries(FAULTS).filter(([name]) => new RegExp(process.env['FAULTS'] ?? '').test(name))
const WAIT = { timeoutMs: 30_000 }

let draws = 0
const random = (): number => createHash('sha1').update(`${seed} ${draws++}`).digest().readUInt32BE() / 2 ** 32
const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!

/** Starts a node whose links can be cut by the site's network, and torn by the proxy that is returned. */
async function spawnBehindRelays(t: TestContext, node: NodeProcess): Promise<TearingProxy> {
  const proxy = await new TearingProxy().listen()
  t.after(() => proxy[Symbol.dispose]())
  proxy.target = node.plan.config.haAdvertisedPort
  node.settings = { ...node.settings, haAdvertisedPort: proxy.port }
  node.spawn(['--peers', node.plan.peers.join()])
  return proxy
}

function residentMegabytes({ pid }: NodeProcess): number {
  return Math.round(Number(execFileSync('ps', ['-o', 'rss=', '-p', String(pid)])) / 1024)
}

function untilInSync(admin: Admin, nodes: readonly NodeProcess[]): Promise<ReplicaGroup> {
  const expected = nodes
    .map(({ address }) => address)
    .toSorted()
    .join()
  const controllers = nodes.map(({ nameServer }) => nameServer)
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
  await using site = await Site.plan({ directory, baseSettings: NODE_SETTINGS })
  const { admin, network, nodes } = site
  const proxies = await Promise.all(nodes.map(node => spawnBehindRelays(t, node)))
  await untilInSync(admin, nodes)
  await until('the topic is created', () => admin.topics.create(TOPIC).then(() => true), WAIT)
  console.log(`idle nodes: ${nodes.map(node => residentMegabytes(node)).join(', ')} MB resident`)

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
    const masterProxy = proxies[master.index]!
    await fault({ admin, load, network, nodes, master, masterProxy, slave, leader, random, settle })
    group = await settle()
    gaps.get(name)!.push(load.takeLongestGapMs())
  }

  await load.stopSending()
  // The oracle says what is missing, and why.
  await until('all is delivered', () => load.undelivered().length === 0, WAIT).catch(() => undefined)
  await untilInSync(admin, nodes)
  await Promise.all(nodes.map(node => node.stopRunning('SIGKILL')))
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
