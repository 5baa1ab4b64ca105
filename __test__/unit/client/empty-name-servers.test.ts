import assert from 'node:assert/strict'
import { it } from 'node:test'
import { EmptyNameServers } from '../../../ts/client/empty-name-servers.js'
import type { Remoting } from '../../../ts/client/remoting.js'

/** Name servers that behave as they are named. */
function setUp() {
  const asked: string[] = []
  async function invoke(address: string) {
    asked.push(address)
    if (address === 'hung') await new Promise(() => undefined)
    if (address === 'down') throw new Error('refused')
    return { code: 0, body: Buffer.from(JSON.stringify({ brokerAddrTable: address === 'good' ? { a: {} } : {} })) }
  }
  // The class calls only `invoke`.
  return { asked, servers: new EmptyNameServers({ invoke } as unknown as Remoting) }
}

it('many unknown topics cost one more request, and none with a single name server', async t => {
  t.mock.method(performance, 'now', () => 0)
  const { asked, servers } = setUp()
  await servers.findReplacement('empty', ['empty'], 100)
  for (let n = 0; n < 10; n++) assert.equal(await servers.findReplacement('good', ['good', 'empty'], 100), undefined)
  assert.deepEqual(asked, ['good'])
})

it('only a name server that knows a broker replaces an empty one', async () => {
  const { servers } = setUp()
  assert.equal(await servers.findReplacement('empty', ['empty', 'hung', 'down', 'good'], 100), 'good')
  assert.equal(await servers.findReplacement('empty', ['empty', 'down', 'empty too'], 100), undefined)
})
