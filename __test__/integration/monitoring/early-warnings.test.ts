/** What the metrics and `doctor` say of a broker that will fail later. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { copyFileSync, readFileSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { VERSION } from '../../../ts/cli/version.js'
import { examineBrokers } from '../../../ts/doctor/servers.js'
import { certificateOf, mixedVersions, versionOf } from '../../../ts/doctor/upkeep.js'
import { Admin, type Server, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { succeeds } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const DAY_MS = 86_400_000

async function sampleOf(server: Server, name: string): Promise<{ labels: string; value: number }> {
  const page = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
  const [, labels, value] = new RegExp(`^${name}\\{(.*)\\} (\\S+)$`, 'm').exec(page) ?? assert.fail(`no ${name}`)
  return { labels: labels!, value: Number(value) }
}

async function runtimeOf(server: Server) {
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  return await admin.brokers.runtime(server.brokerAddress)
}

describe('a broker', () => {
  it('tells how full its disk is, its time and its version', async () => {
    await using server = await startServer({ metricsPort: 0, config: { diskSpaceCleanForciblyRatio: 80 } })
    const { blocks, bfree, bavail } = statfsSync(server.dataDir)
    const used = (await sampleOf(server, 'rocketmq_disk_used_ratio')).value
    assert.ok(Math.abs(used - (blocks - bfree) / (blocks - bfree + bavail)) < 0.05, `${used}`)
    assert.equal((await sampleOf(server, 'rocketmq_disk_limit_ratio')).value, 0.8)
    assert.ok(Math.abs((await sampleOf(server, 'rocketmq_clock_seconds')).value - Date.now() / 1_000) < 60)
    assert.ok((await sampleOf(server, 'rocketmq_build_info')).labels.includes(`version="${VERSION}"`))
    assert.equal(versionOf(await runtimeOf(server)), `${VERSION} of rocketmq-native`)
  })

  it('tells when the certificate expires that it uses, whatever its file has by now', async () => {
    using directory = new TemporaryDirectory()
    const [cert, key] = [join(directory.path, 'tls.pem'), join(directory.path, 'tls.key')]
    const install = (name: string) => {
      copyFileSync(tlsFixture(`${name}.pem`), cert)
      copyFileSync(tlsFixture(`${name}.key`), key)
      return Date.parse(new X509Certificate(readFileSync(cert)).validTo)
    }
    const expiresMs = install('server')
    await using server = await startServer({ metricsPort: 0, tls: { cert, key, mode: 'permissive' } })
    const expiry = () => sampleOf(server, 'rocketmq_certificate_expiry_timestamp_seconds')
    assert.equal((await expiry()).value * 1_000, expiresMs)
    writeFileSync(cert, 'half written')
    assert.equal((await expiry()).value * 1_000, expiresMs)
    const { certificateFile, certificateExpiryTimestamp } = await runtimeOf(server)
    assert.deepEqual([certificateFile, Number(certificateExpiryTimestamp)], [cert, expiresMs])
  })
})

const node = (address: string, runtime: object) => ({ address, runtime: { droppedMessages: '0', ...runtime } })

describe('doctor', () => {
  it('warns three weeks before a certificate expires', () => {
    const levels = [22, 20, -1].map(days => {
      const runtime = { certificateFile: 'tls.pem', certificateExpiryTimestamp: `${Date.now() + days * DAY_MS}` }
      return certificateOf('broker a', runtime)[0]?.level
    })
    assert.deepEqual(levels, [undefined, 'warning', 'fault'])
    assert.deepEqual(certificateOf('broker a', {}), [])
  })

  it('warns of a setting that only the master has, until it is set on all replicas', async () => {
    await using cluster = await startCluster()
    const namesrvAddr = cluster.nameServerAddress
    await using admin = new Admin({ namesrvAddr })
    await admin.start()
    const warnings = async () =>
      (await examineBrokers(admin, await admin.brokers.list())).filter(({ what }) => what.includes('differ in'))
    const set = ['config', '--set', 'fileReservedTime=96', '-n', namesrvAddr]
    await until('all replicas are registered', async () => (await admin.brokers.list())[0]?.brokerAddrs.size === 3)
    await succeeds([...set, '--broker', (await cluster.master()).brokerAddress])
    assert.match((await warnings())[0]!.what, /differ in fileReservedTime .*96 at/)
    await succeeds(set)
    assert.deepEqual(await warnings(), [])
    await admin.brokers.updateConfig('broker-a', { fileReservedTime: '100' })
    assert.deepEqual(await warnings(), [], 'a name stands for all replicas')

    const master = await cluster.master()
    const slave = cluster.nodes.find(each => each !== master)!
    await slave.stop()
    const { stderr } = await succeeds(['config', '--set', 'fileReservedTime=120', '-n', namesrvAddr])
    assert.equal(stderr.match(/warning: broker broker-a at \S+ may lack the change/g)?.length, 1)
    assert.match(stderr, /fileReservedTime changed for the cluster/)
  })

  it('advises finishing an upgrade only if it has begun at 0.6.0 or later', () => {
    const upgraded = node('a:1', { packageVersion: '0.7.0', protocolLevel: '7', stateKeeper: 'broker-a' })
    const adviceBeside = (runtime: object) => JSON.stringify(mixedVersions([upgraded, node('b:1', runtime)]))
    assert.match(adviceBeside({ packageVersion: '0.6.0', stateKeeper: 'broker-a' }), /finish the upgrade/)
    assert.match(adviceBeside({ packageVersion: '0.1.0' }), /upgrade every node to 0\.6\.0 first/)
  })

  it("warns of different versions of this package, but not of Apache's brokers beside it", () => {
    const current = [node('a:1', { packageVersion: '1.0.0' }), { address: 'apache:1', runtime: {} }]
    assert.deepEqual(mixedVersions(current), [])
    assert.match(
      JSON.stringify(mixedVersions([...current, node('b:1', {})])),
      /1\.0\.0 at a:1; an earlier release at b:1/
    )
  })
})

describe('config --set', () => {
  it('needs no name server for a broker that is named by its address', async () => {
    await using server = await startServer()
    const nowhere = `127.0.0.1:${await freePort()}`
    const { stderr } = await succeeds([
      'config',
      '-b',
      server.brokerAddress,
      '--set',
      'fileReservedTime=96',
      '-n',
      nowhere
    ])
    assert.match(stderr, /fileReservedTime changed on/)
  })
})
