/**
 * A rolling upgrade of nodes that listen on all interfaces, by the steps of the changelog. It runs in a network
 * namespace of its own. PREVIOUS_RELEASE is the directory of a built checkout of the last release.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import type { AdminOptions } from '../../ts/index.js'
import { createSelfSigned } from '../../ts/native.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { startProducer } from '../support/clients/clients.js'
import { TemporaryDirectory } from '../support/owned.js'
import { SECURED } from '../support/servers/secured-site.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'

allowInFile(OUTAGE)

const previous = process.env['PREVIOUS_RELEASE']
const UNSHARE = ['-r', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
const EVERYWHERE = ['--host', '0.0.0.0']

/** Upgrades each node under load with the flags `added`. No send may fail, and all must be stored. */
async function roll(site: Site, client: AdminOptions, flags: string[], added: string[]): Promise<void> {
  const before = [...site.asCluster, ...EVERYWHERE, ...flags]
  await Promise.all(site.nodes.map(node => node.start(before, join(previous!, 'dist/cli/main.js'))))
  await site.ready()
  await site.createTopic('Events')
  await using producer = await startProducer(site, { ...client, sendMsgTimeout: 30_000 })
  const sends: Promise<unknown>[] = []
  const isDone = new AbortController()
  const load = (async () => {
    for (; !isDone.signal.aborted; await pause(10)) {
      const send = producer.send({ topic: 'Events', body: String(sends.length) })
      sends.push(send.then(({ sendStatus }) => sendStatus, String))
    }
  })()
  try {
    for (const node of site.nodes) {
      await site.admin.replicas.drain(node.address)
      await node.stopRunning('SIGTERM')
      if (added.length > 0) await node.spawn(before).failsWith(/--allow-unsecured/)
      await node.start([...before, ...added])
      await site.ready()
    }
  } finally {
    isDone.abort()
    await load
  }
  assert.deepEqual(new Set(await Promise.all(sends)), new Set(['SEND_OK']))
  const bodies = new Set<string>()
  for await (const message of site.admin.messages.read('Events')) bodies.add(message.body.toString())
  assert.equal(bodies.size, sends.length)
}

function tlsIn(directory: string): { flags: string[]; tls: { ca: string } } {
  const [ca, key] = [join(directory, 'node.pem'), join(directory, 'node.key')]
  const generated = createSelfSigned(['127.0.0.1'])
  writeFileSync(ca, generated.certificate)
  writeFileSync(key, generated.key)
  return { flags: ['--tls-mode', 'enforcing', '--tls-cert', ca, '--tls-key', key, '--name-server-ca', ca], tls: { ca } }
}

if (process.env['IS_IN_NETWORK_NAMESPACE'] === undefined) {
  const skip =
    (previous === undefined && 'PREVIOUS_RELEASE is not set') ||
    (spawnSync('unshare', [...UNSHARE, 'true']).status !== 0 && "it needs Linux's namespaces, with unshare and ip")
  test('clusters on the network are upgraded without a failed send', { skip }, () => {
    const env = { ...process.env, IS_IN_NETWORK_NAMESPACE: 'true', NODE_TEST_CONTEXT: undefined }
    const command = [...UNSHARE, process.execPath, process.argv[1]!]
    const { status, stdout, stderr } = spawnSync('unshare', command, { env, encoding: 'utf8' })
    assert.equal(status, 0, stdout + stderr)
  })
} else {
  test('an open cluster needs only --allow-unsecured', async () => {
    await using site = await Site.plan()
    await roll(site, {}, [], ['--allow-unsecured'])
  })

  test('a cluster with TLS alone keeps it with --allow-unsecured', async () => {
    using directory = new TemporaryDirectory()
    const { flags, tls } = tlsIn(directory.path)
    await using site = await Site.plan({ client: { tls } })
    await roll(site, { tls }, flags, ['--allow-unsecured'])
    const node = site.nodes[0]!
    await node.stop()
    await node.spawn([...site.asCluster, ...EVERYWHERE, '--allow-unsecured']).failsWith(/has required TLS so far/)
  })

  test('a cluster with TLS and users needs no change, and keeps an empty node with --allow-unsecured out', async () => {
    using directory = new TemporaryDirectory()
    const { flags, tls } = tlsIn(directory.path)
    const client = { ...SECURED.client, tls }
    await using site = await Site.plan({ env: SECURED.env, client })
    await roll(site, client, [...flags, '--auth'], [])
    const node = site.nodes[0]!
    await node.stop()
    rmSync(node.dataDir, { recursive: true })
    const open = node.spawn([...site.asCluster, ...EVERYWHERE, ...flags, '--allow-unsecured'])
    await until('it is kept out', () => open.stderr.includes('start it with --auth'))
  })
}
