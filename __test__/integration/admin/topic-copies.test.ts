/** Topics that are copied to another broker, and ordered topics that reach only some name servers. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, NameServer, startServer } from '../../../ts/index.js'
import { succeeds } from '../../support/cli.js'

describe('a new topic', () => {
  it("takes the settings of another, without the broker's notes about that one's messages", async () => {
    await using server = await startServer()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    const settings = { 'message.type': 'LITE', 'lite.first.queues': '2' }
    const notes = { 'retry.topics': 'A', 'pop.groups': 'g', 'retry.lost.before.ms': '1', 'expired.untold.A': '3' }
    await admin.topics.create('Copy', { attributes: { ...settings, ...notes } })
    assert.deepEqual((await admin.topics.config('Copy', server.brokerAddress)).attributes, settings)
  })

  it('that is ordered has a warning unless all name servers of its broker were named', async () => {
    await using first = await NameServer.start({ port: 0 })
    await using second = await NameServer.start({ port: 0 })
    const both = `${first.address};${second.address}`
    await using _ = await startServer({ nameServers: [first.address, second.address] })
    const created = await succeeds(['topics', 'create', 'Orders', '--order', '-n', first.address])
    assert.match(created.stderr, /warning: only 1 of the 2 name servers/)
    assert.doesNotMatch((await succeeds(['topics', 'update', 'Orders', '--order', '-n', both])).stderr, /warning/)
  })
})
