/** The nodes of a cluster that requires client certificates have to present one to each other. */
import assert from 'node:assert/strict'
import { createPrivateKey } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Admin } from '../../../ts/index.js'
import { brokerConf } from '../../../ts/server/broker-conf.js'
import { defaultClientCertificate } from '../../../ts/server/node-certificate.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { Site } from '../../support/servers/site.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const [ca, cert, key] = [tlsFixture('ca.pem'), tlsFixture('server.pem'), tlsFixture('server.key')]
const CLIENT = { ca, cert: tlsFixture('client.pem'), key: tlsFixture('client.key') }
const REQUIRING = {
  'tls.server.certPath': cert,
  'tls.server.keyPath': key,
  'tls.server.trustCertPath': ca,
  'tls.server.need.client.auth': 'require'
}

it('nodes present their server certificates, also with an encrypted key or from a tls.properties', async t => {
  using directory = new TemporaryDirectory()
  const [encrypted, configFile] = [join(directory.path, 'node.key'), join(directory.path, 'tls.properties')]
  const passphrase = 'of the key'
  const encryption = { type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase } as const
  writeFileSync(encrypted, createPrivateKey(readFileSync(key)).export(encryption))
  writeFileSync(
    configFile,
    brokerConf({ ...REQUIRING, 'tls.server.keyPath': encrypted, 'tls.server.keyPassword': passphrase })
  )
  const forms = [{ ca, cert, key }, { ca, cert, key: encrypted, passphrase }, { configFile }]
  const network = await Network.open(forms.length, directory.path)
  t.after(() => network.close())
  const start = (index: number) =>
    network.startNode({ ...network.nodes[index], tls: { mode: 'enforcing', nameServerCa: ca, ...forms[index] } })
  await using first = await start(0)
  await using second = await start(1)
  await using third = await start(2)
  await using admin = new Admin({ namesrvAddr: network.nameServerAddress, tls: CLIENT })
  await admin.start()
  for (const { brokerAddress } of [first, second, third])
    await until(`${brokerAddress} is ready`, async () => (await admin.replicas.readiness(brokerAddress)).ready)
})

it('a node keeps the client certificate that it was given, and presents none if it requires none', () => {
  using directory = new TemporaryDirectory()
  const own = { 'tls.client.certPath': CLIENT.cert, 'tls.client.keyPath': CLIENT.key }
  const file = join(directory.path, 'tls.properties')
  writeFileSync(file, brokerConf(own))
  for (const settings of [own, { 'tls.config.file': file }, { 'tls.server.need.client.auth': 'optional' }])
    assert.equal(defaultClientCertificate(brokerConf({ ...REQUIRING, ...settings })), '')
})

it('a running cluster gets TLS in three rounds, of which the first needs the mode permissive', async () => {
  await using site = await (await Site.plan({ client: { tls: { rejectUnauthorized: false } } })).start()
  const files = [...site.asCluster, '--tls-cert', cert, '--tls-key', key]
  const [permissive, trusting] = [
    ['--tls-mode', 'permissive'],
    ['--name-server-ca', ca]
  ]
  await site.nodes[0]!.stop()
  await site.nodes[0]!.spawn(files).failsWith(/--name-server-ca.*--tls-mode permissive/)
  for (const round of [permissive, [...permissive, ...trusting], [...trusting, '--tls-mode', 'enforcing']]) {
    if (round.includes('enforcing')) {
      await site.nodes[0]!.stop()
      await site.nodes[0]!.spawn([...files, ...trusting]).failsWith(/plain connections so far.*--tls-mode permissive/)
    }
    for (const node of site.nodes) {
      await node.stop()
      await node.start([...files, ...round])
      await site.ready()
    }
  }
  for (const { output } of site.nodes) assert.match(output, /TLS enforcing/)
})
