import assert from 'node:assert/strict'
import { it } from 'node:test'
import { startServer } from '../../ts/index.js'
import { runJava } from '../interop/helpers/java-program.js'
import { startAdmin } from '../support/clients/clients.js'
import { TemporaryDirectory } from '../support/owned.js'

const QUEUES = 16
const [WARM_UP_SECONDS, SECONDS] = [5, 10]

it("Apache's consumer of a backlog is served beside a producer that keeps all cores busy", async t => {
  using directory = new TemporaryDirectory()
  await using server = await startServer({ dataDir: directory.path })
  await using admin = await startAdmin(server)
  await admin.topics.create('Events', { readQueueNums: QUEUES, writeQueueNums: QUEUES })

  const request = [server.nameServerAddress, 'Events', String(WARM_UP_SECONDS), String(SECONDS)]
  const { stored, consumed, unread } = await runJava<Record<'stored' | 'consumed' | 'unread', number>>(
    'FullSpeed',
    ...request
  )
  t.diagnostic(`${stored} stored, ${consumed} consumed, ${unread} unread`)
  assert.ok(consumed > stored / 3, `${consumed} consumed while ${stored} were stored`)
})
