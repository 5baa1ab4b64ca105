/** Apache's clients under quotas, and quotas on Apache's broker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin } from '../../ts/index.js'
import { setUpTeams, usageOf } from '../support/servers/quotas.js'
import { keyOf } from '../support/servers/secured-setup.js'
import { version4ClassPath } from './helpers/java-peer.js'
import { javaOutput, runJava } from './helpers/java-program.js'
import { Sdk } from './helpers/sdks.js'
import { sharedApache } from './helpers/shared-apache.js'

test("Java's client on its defaults is slowed, and loses nothing", async () => {
  await using teams = await setUpTeams(['Orders'])
  await teams.admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: 50, readBytesPerSecond: 50 * 1024 })
  const client = ['QuotaClient', teams.namesrvAddr, 'shop', keyOf('shop').secretKey, 'Orders', '250'] as const
  const { sendMs, readMs, received } = await runJava<{ sendMs: number; readMs: number; received: number }>(...client)
  assert.equal(received, 250)
  assert.equal((await teams.admin.topics.storage('Orders')).messages, 250)
  assert.ok(sendMs >= 3_900 && readMs >= 3_000, `sending took ${sendMs} ms, and reading ${readMs} ms`)
  for (const { quota, refused } of await teams.admin.quotas.usage()) assert.equal(refused, 0, quota)
})

for (const [version, attempts] of [
  ['4.9', 1],
  ['5.5', 3]
] as const) {
  test(`Java's client ${version} throws after ${attempts} refused attempts`, async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ user: 'shop' }, { sendBytesPerSecond: 1 })
    // The last class path counts.
    const flags = version === '4.9' ? ['-cp', await version4ClassPath()] : []
    const output = await javaOutput(
      ...flags,
      'RefusedClient',
      teams.namesrvAddr,
      'shop',
      keyOf('shop').secretKey,
      'Orders',
      'sync'
    )
    assert.match(output, /Exception\s*$/)
    assert.equal((await usageOf(teams.admin, 'shop', 'sendBytesPerSecond')).refused, attempts)
  })
}

for (const [language, attempts] of [
  ['Python', 1],
  ['Node.js', 3]
] as const) {
  test(`the SDK for ${language} throws after ${attempts} refused attempts`, async () => {
    await using teams = await setUpTeams(['Orders'], { grpcPort: 0 })
    await teams.admin.quotas.set({ user: 'shop' }, { sendBytesPerSecond: 1 })
    await using sdk = await Sdk.start(language)
    const producer = await sdk.producer({ endpoints: teams.server.grpcAddress!, topic: 'Orders', ...keyOf('shop') })
    const body = 'x'.repeat(1_000)
    await producer.send({ body })
    await assert.rejects(producer.send({ body }), /TooManyRequestsException/)
    assert.equal((await usageOf(teams.admin, 'shop', 'sendBytesPerSecond')).refused, attempts)
  })
}

test("Apache's broker has no quotas, and says so", async () => {
  const servers = await sharedApache()
  await using nameServer = servers[0]
  await using _ = servers[1]
  await using admin = new Admin({ namesrvAddr: nameServer.address })
  await admin.start()
  const error = { name: 'NotSupportedError', message: /has no quotas/ }
  await assert.rejects(admin.quotas.set({ topic: 'Orders' }, { maxBytes: 1 }), error)
  await assert.rejects(admin.quotas.usage(), error)
})
