/** An operator's year on real nodes under load. PREVIOUS_RELEASE is the directory of a built checkout of the last release. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { succeeds } from '../support/cli.js'
import { bodiesIn } from '../support/clients/stored.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'
import { Load, TOPIC } from './failover/load.js'

allowInFile(OUTAGE)

const previous = process.env['PREVIOUS_RELEASE']
const skip = process.platform === 'win32' || (previous === undefined && 'PREVIOUS_RELEASE is not set')
const SITE = {
  groups: 2,
  settings: {
    transactionCheckInterval: 1_000,
    transactionTimeOut: 2_000,
    messageDelayLevel: '1s 3s',
    mappedFileSizeCommitLog: 8 << 20
  }
}

const run = (site: Site, ...command: string[]) => succeeds([...command, '-n', site.nameServerAddress])

async function startLoad(site: Site, name: string): Promise<Load> {
  const load = new Load(site.nameServerAddress, name)
  await load.start()
  await grows(load)
  return load
}

function grows(load: Load): Promise<unknown> {
  const target = load.placed.length + 200
  return until('sends are acknowledged', () => load.placed.length >= target)
}

test(
  'no message is lost through an upgrade, the loss of all nodes, the loss of a site, and growth',
  { skip },
  async t => {
    await using first = await (await Site.plan(SITE)).start(join(previous!, 'dist/cli/main.js'))
    const declaration = first.path('cluster.yaml')
    writeFileSync(declaration, `topics:\n  ${TOPIC}:\n    queues: 4\n    retentionMs: 86400000\ngroups:\n  soak: {}\n`)
    await run(first, 'apply', declaration)

    await using spring = await startLoad(first, 's')
    for (const node of first.nodes) {
      await run(first, 'drain', node.address)
      await node.stop()
      await grows(spring)
      await node.start(first.asCluster)
      await first.ready()
    }
    await run(first, 'replicas', 'balance')
    assert.deepEqual(spring.failures, [])
    t.diagnostic(`upgrade: longest pause ${spring.takeLongestGapMs()} ms`)

    const backup = first.path('backup')
    await run(first, 'backup', backup)
    await grows(spring)
    const owed = new Set(spring.promised)
    await run(first, 'backup', backup)
    await spring[Symbol.asyncDispose]()
    await first.stop('SIGKILL')

    await using second = await Site.plan(SITE)
    await succeeds(['restore', backup, '--data', second.nodes[1]!.dataDir])
    await second.start()
    await using summer = await startLoad(second, 'u')
    await using third = await Site.plan(SITE)
    const standby = third.nodes[0]!
    await standby.start(second.asStandby)
    await second.ready([standby])
    await grows(summer)
    // The link between the sites fails first.
    await standby.stop('SIGKILL')
    await grows(summer)
    await summer[Symbol.asyncDispose]()
    await second.stop('SIGKILL')
    for (const name of summer.promised) owed.add(name)

    await succeeds(['site', 'take-over', standby.dataDir, '--yes'])
    await third.start()
    await using autumn = await startLoad(third, 'a')
    for (const node of second.nodes) {
      const fenced = node.spawn(second.asCluster)
      await until('the former site stops', () => !fenced.isRunning)
    }
    const returning = second.nodes[0]!
    t.diagnostic((await run(third, 'site', 'rejoin', returning.dataDir)).stdout)
    const setAside = readdirSync(returning.dataDir, { recursive: true, encoding: 'utf8' }).filter(name =>
      /set-aside.*jsonl$/.test(name)
    )
    for (const path of setAside.map(name => join(returning.dataDir, name))) {
      // As the application would, by the outcome of each transaction.
      const lines = readFileSync(path, 'utf8')
        .split('\n')
        .filter(line => !line.includes('"body":"rollback'))
      writeFileSync(path, lines.join('\n'))
      await run(third, 'messages', 'import', '-t', TOPIC, path)
    }
    await returning.start(third.asStandby)
    await third.ready([returning])

    await using fourth = await Site.plan(SITE)
    await fourth.join(third, 'set2-a')
    await run(third, 'apply', declaration)
    await until('the new brokers store messages', async () => {
      const { queues } = await third.admin.topics.stats(TOPIC)
      return queues.some(({ queue, maxOffset }) => queue.brokerName === 'set2-b' && maxOffset.gt(10))
    })
    await autumn.stopSending()
    assert.deepEqual(autumn.failures, [])
    for (const name of autumn.promised) owed.add(name)

    let [missing, stored] = [[...owed], new Set<string>()]
    await until(
      'all is stored and consumed',
      async () => {
        stored = new Set((await bodiesIn(third.admin, TOPIC)).map(body => body.trim()))
        const consumed = new Set([spring, summer, autumn].flatMap(load => load.consumed.map(([name]) => name)))
        missing = [...owed].filter(name => !stored.has(name) || !consumed.has(name))
        return missing.length === 0
      },
      { everyMs: 1_000 }
    ).catch(() => undefined)
    assert.deepEqual(missing, [])
    assert.deepEqual(
      [...stored].filter(name => name.startsWith('rollback')),
      []
    )
    t.diagnostic(`${owed.size} acknowledged messages`)
  }
)
