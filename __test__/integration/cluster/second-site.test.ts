/** A standby at a second site takes over, and the first site returns. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { type Cli, cli, succeeds } from '../../support/cli.js'
import { numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'

async function send(site: Site, texts: readonly string[]): Promise<void> {
  await using producer = await startProducer(site, { sendMsgTimeout: 20_000 })
  await sendTexts(producer, topic, texts)
}

async function fails(command: Cli, message: RegExp): Promise<void> {
  await until('it has ended', () => !command.isRunning, { timeoutMs: 30_000 })
  assert.equal(await command.exited(), 1, command.stdout)
  assert.match(command.stderr, message)
}

describe('a second site', () => {
  it('takes over, stops the first one when that returns, and gets the messages that it had missed', async () => {
    await using first = await (await Site.plan({ groups: 2 })).start()
    await using second = await Site.plan({ groups: 2 })
    const standby = second.nodes[1]!
    const [copied, missed, later] = [numbered('copied', 8), numbered('missed', 8), numbered('later', 8)]
    await first.admin.apply({ topics: { [topic]: { queues: 2 } } })
    await send(first, copied)
    await standby.start([...first.asStandby, '--replica-groups', '1'])
    await until('it misses a group', async () =>
      (await first.admin.replicas.readiness(standby.address)).reason?.includes('--replica-groups 2')
    )
    await standby.stop()
    await standby.start(first.asStandby)
    await first.ready([standby, ...first.nodes])
    const flags = ['-n', first.nameServerAddress]
    assert.equal((await succeeds(['replicas', ...flags])).stdout.match(/ standby /g)?.length, 2)
    const { stdout: findings } = await succeeds(['doctor', ...flags])
    assert.match(findings, /standby \S+ of broker broker-b is/)
    assert.doesNotMatch(findings, /not in sync/)

    await standby.stop()
    await send(first, missed)
    const takeOver = ['site', 'take-over', standby.dataDir, '--yes']
    await fails(cli(...takeOver), /the first site still runs/)
    await first.stop('SIGKILL')
    await fails(standby.spawn(second.asCluster), /is a standby of the cluster/)
    await succeeds(takeOver)
    await fails(standby.spawn(first.asStandby), /has taken over from its cluster/)
    await second.start()
    await send(second, later)
    assert.deepEqual(await bodiesIn(second.admin, topic), [...copied, ...later])

    // They are told once, by any node of the second site but the former standby, and remember it.
    await second.admin.replicas.drain(standby.address)
    await standby.stop()
    const told = (): Set<string> =>
      new Set(second.nodes.flatMap(node => node.process?.stderr.match(/\S+ no longer serves/g) ?? []))
    for (const round of ['told', 'remembered']) {
      await Promise.all(first.nodes.map(node => fails(node.spawn(first.asCluster), /has taken this cluster over/)))
      if (round === 'told') await until('all are told', () => told().size === 3)
    }

    const returning = first.nodes[0]!
    const rejoin = ['site', 'rejoin', returning.dataDir, '-n', second.nameServerAddress]
    assert.equal((await succeeds(rejoin)).stdout.match(/4 messages that the other site lacks/g)?.length, 2)
    assert.doesNotMatch((await succeeds(rejoin)).stdout, /lacks/)
    await fails(returning.spawn(first.asCluster), /is a standby of the cluster/)
    const files = readdirSync(returning.dataDir, { recursive: true, encoding: 'utf8' })
    for (const file of files.filter(name => name.endsWith(`${topic}.jsonl`)))
      await succeeds(['messages', 'import', '-t', topic, '-n', second.nameServerAddress, join(returning.dataDir, file)])
    await Promise.all([standby.start(second.asCluster), returning.start(second.asStandby)])
    await second.ready([returning])

    // And back again.
    await second.stop('SIGTERM')
    await returning.stop()
    await succeeds(['site', 'take-over', returning.dataDir, '--yes'])
    await using third = await Site.plan({ groups: 2 })
    const peers = ['--peers', [returning, ...third.nodes.slice(1)].map(node => node.nameServer).join(',')]
    await Promise.all([returning, ...third.nodes.slice(1)].map(node => node.start(peers)))
    const all = [...copied, ...later, ...missed]
    await until('it has all', async () => (await bodiesIn(third.admin, topic)).join() === all.join())
  })

  it('lets rejoin report that a log is copied afresh, after a deletion that the standby never got', async () => {
    await using first = await (await Site.plan({ groups: 2 })).start()
    await using second = await Site.plan({ groups: 2 })
    const [standby, returning] = [second.nodes[0]!, first.nodes[0]!]
    const sent = numbered('kept', 8)
    await first.admin.apply({ topics: { [topic]: { queues: 2 } } })
    await send(first, sent)
    await standby.start(first.asStandby)
    await first.ready([standby, ...first.nodes])
    await standby.stop()
    await first.admin.topics.delete(topic)
    await first.ready()
    await first.stop('SIGKILL')
    await succeeds(['site', 'take-over', standby.dataDir, '--yes'])
    await second.start()
    await until('the second site has all', async () => (await bodiesIn(second.admin, topic)).join() === sent.join())

    const oldFiles = (): string[] =>
      readdirSync(returning.dataDir, { recursive: true, encoding: 'utf8' }).filter(name => /old-files-\d+$/.test(name))
    const { stdout } = await succeeds(['site', 'rejoin', returning.dataDir, '-n', second.nameServerAddress])
    assert.equal(stdout.match(/will be copied afresh/g)?.length, 2)
    assert.equal(oldFiles().length, 2)
  })

  it('stops an additional node set too, and tells the logs of the sets apart', async () => {
    await using first = await (await Site.plan()).start()
    await using further = await Site.plan()
    await using second = await Site.plan()
    await using secondFurther = await Site.plan()
    const standbys = [second.nodes[0]!, secondFurther.nodes[0]!] as const
    await further.join(first, 'set2')
    await first.admin.apply({ topics: { [topic]: { brokers: ['broker-a'] }, Long: { brokers: ['set2'] } } })
    {
      await using producer = await startProducer(first)
      await producer.send({ topic: 'Long', body: 'x'.repeat(3_000) })
    }
    await standbys[0].start(first.asStandby)
    await first.ready([standbys[0]])
    assert.match((await succeeds(['doctor', '-n', first.nameServerAddress])).stdout, /has no copy of broker set2/)
    await standbys[1].start([...first.asStandby, '--broker-name', 'set2'])
    await first.ready([standbys[1]])
    await fails(cli('site', 'take-over', standbys[0].dataDir, '--yes', '--force'), /a broker runs on/)
    for (const standby of standbys) await standby.stop()
    await send(first, ['missed'])

    for (const { dataDir } of standbys) await succeeds(['site', 'take-over', dataDir, '--yes', '--force'])
    await second.start()
    await Promise.all(
      [...first.nodes, ...further.nodes].map(node => fails(node.process!, /has taken this cluster over/))
    )
    await fails(first.nodes[1]!.spawn([]), /has taken this cluster over/)
    const flags = secondFurther.asSetOf(second, 'set2')
    await Promise.all(secondFurther.nodes.slice(1).map(node => node.start(flags)))
    await until(
      'the empty nodes wait',
      async () => (await second.admin.replicas.get('set2')).replicas.filter(({ alive }) => alive).length === 2
    )
    await standbys[1].start(flags)
    await second.ready(secondFurther.nodes)
    await until(
      'the additional node set has its message',
      async () => (await bodiesIn(second.admin, 'Long')).length === 1
    )
    const { stdout } = await succeeds(['site', 'rejoin', first.nodes[0]!.dataDir, '-n', second.nameServerAddress])
    assert.match(stdout, /1 message that the other site lacks/)
  })

  it('refuses options that contradict each other', async () => {
    const cluster = ['127.0.0.1:1']
    await assert.rejects(startServer({ standby: true }), /standby \(--standby\) needs join/)
    await assert.rejects(startServer({ join: cluster }), /join \(--join\) needs peers/)
    const peers = ['127.0.0.1:2', '127.0.0.1:3', '127.0.0.1:4']
    await assert.rejects(
      startServer({ join: cluster, peers, port: 2 }),
      /needs a brokerName \(--broker-name\) of its own/
    )
  })
})
