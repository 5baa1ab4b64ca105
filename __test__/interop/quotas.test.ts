/** Apache's client under quotas, and quotas on Apache's broker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin } from '../../ts/index.js'
import { setUpTeams } from '../integration/helpers/quotas.js'
import { keyOf } from '../integration/helpers/secured-setup.js'
import { runJava } from './helpers/java-program.js'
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
