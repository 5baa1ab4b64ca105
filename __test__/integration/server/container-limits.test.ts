import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Admin, startServer } from '../../../ts/index.js'
import '../../support/background-errors.js'

it("a broker takes its container's limit for the size of its memory", async t => {
  const memoryOf = async (limit: number | undefined): Promise<number> => {
    t.mock.method(process, 'constrainedMemory', () => limit)
    await using server = await startServer()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    return Number((await admin.brokers.runtime(server.brokerAddress))['memoryBytes'])
  }
  assert.equal(await memoryOf(2 ** 29), 2 ** 29)
  const physical = await memoryOf(undefined)
  assert.ok(physical > 2 ** 29)
  assert.deepEqual([await memoryOf(0), await memoryOf(2 ** 64)], [physical, physical])
})
