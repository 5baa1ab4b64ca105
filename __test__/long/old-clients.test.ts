/** Apache's clients and `mqadmin` of RocketMQ 4, and its proxy with authentication, unmodified. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../support/background-errors.js'
import { Admin, startCluster, startServer } from '../../ts/index.js'
import { ApacheProxy } from '../interop/helpers/apache-proxy.js'
import { PEER_JVM_FLAGS, ownClassPath } from '../interop/helpers/java-peer.js'
import { Sdk } from '../interop/helpers/sdks.js'
import { TemporaryDirectory } from '../support/owned.js'
import { repositoryRoot } from '../support/repository.js'
import { until } from '../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const programs = join(repositoryRoot(), '__test__', 'long', 'old-clients')
const ROOT = { accessKey: 'operator', secretKey: 'operator-secret' }
const SHOP = { accessKey: 'shopapp', secretKey: 'shopapp-secret' }
const PLAIN_ACL = `accounts:
  - accessKey: ${SHOP.accessKey}
    secretKey: ${SHOP.secretKey}
    defaultGroupPerm: SUB
    topicPerms:
      - Orders=PUB|SUB
`

async function java(version: string, ...command: string[]): Promise<string> {
  using home = new TemporaryDirectory()
  const classPath = await ownClassPath(join(programs, `java-${version}`), programs)
  const flags = [...PEER_JVM_FLAGS, `-Duser.home=${home.path}`, '-cp', classPath]
  const env = { ...process.env, ROCKETMQ_HOME: home.path }
  const { stdout, stderr } = await promisify(execFile)('java', [...flags, ...command], { env })
  return stdout + stderr
}

for (const version of ['4.5', '4.9']) {
  describe(`RocketMQ ${version}`, () => {
    it('sends, views and consumes with an account of its plain_acl.yml', async () => {
      using directory = new TemporaryDirectory()
      const aclFile = join(directory.path, 'plain_acl.yml')
      writeFileSync(aclFile, PLAIN_ACL)
      await using server = await startServer({
        auth: { aclFile, admin: ROOT },
        config: { messageDelayLevel: '1s 1s 1s' }
      })
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials: ROOT })
      await admin.start()
      await admin.topics.create('Orders')
      const output = await java(
        version,
        'OldClient',
        server.nameServerAddress,
        'Orders',
        'billing',
        SHOP.accessKey,
        SHOP.secretKey
      )
      assert.match(output, /^viewed plain$/m)
      assert.match(output, /^consumed \[batch1, batch2, committed, delayed, plain, retried]$/m)
    })

    it('creates and deletes topics and groups on three nodes with its mqadmin', async () => {
      await using cluster = await startCluster()
      await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
      await admin.start()
      const mqadmin = async (...command: string[]): Promise<void> => {
        const where = ['-n', cluster.nameServerAddress, '-c', 'DefaultCluster']
        const output = await java(version, 'OldMqadmin', ...command, ...where)
        assert.match(output, /success/)
        assert.doesNotMatch(output, /command failed/)
      }
      const names = async () => [...(await admin.topics.list()), ...(await admin.groups.list())].join()
      await mqadmin('updateTopic', '-t', 'Orders')
      await mqadmin('updateSubGroup', '-g', 'billing')
      assert.match(await names(), /Orders.*billing/)
      await mqadmin('deleteTopic', '-t', 'Orders')
      await mqadmin('deleteSubGroup', '-g', 'billing')
      await until('both are gone', async () => !/Orders|billing/.test(await names()))
    })
  })
}

it("Apache's proxy checks signatures with the users of our broker", async () => {
  const inner = JSON.stringify({ accessKey: 'proxy', secretKey: 'proxy-secret' })
  await using server = await startServer({
    auth: { admin: ROOT },
    config: { innerClientAuthenticationCredentials: inner }
  })
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials: ROOT })
  await admin.start()
  await admin.apply({
    topics: { Orders: {} },
    users: { shopapp: { password: SHOP.secretKey, policies: [{ resource: 'Topic:Orders', actions: ['Pub'] }] } }
  })
  await using proxy = await ApacheProxy.start({
    nameServerAddress: server.nameServerAddress,
    settings: {
      enableAclRpcHookForClusterMode: true,
      authenticationEnabled: true,
      authenticationProvider: 'org.apache.rocketmq.auth.authentication.provider.DefaultAuthenticationProvider',
      authenticationMetadataProvider: 'org.apache.rocketmq.proxy.auth.ProxyAuthenticationMetadataProvider',
      innerClientAuthenticationCredentials: inner
    }
  })
  await using sdk = await Sdk.start('Java')
  const on = { endpoints: proxy.address, topic: 'Orders' }
  // The proxy's first request is slow.
  await (await until('the SDK connects', () => sdk.producer({ ...on, ...SHOP }))).send({ body: 'signed' })
  await assert.rejects(sdk.producer({ ...on, ...SHOP, secretKey: 'a wrong one' }))
})
