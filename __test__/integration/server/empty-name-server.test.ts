/** A name server that has just started knows no broker. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Admin, NameServer, startServer } from '../../../ts/index.js'
import '../../support/background-errors.js'
import { until } from '../../support/until.js'

it('routes and lists come from a name server that knows a broker', async t => {
  await using empty = await NameServer.start({ port: 0 })
  await using good = await NameServer.start({ port: 0 })
  const server = await startServer({ nameServers: [good.address] })
  t.after(() => server.shutdown())
  await using admin = new Admin({ namesrvAddr: [empty.address, good.address] })
  await admin.start()
  const { nameServers } = admin.requests.instance.nameServerApi
  const lookups = [
    async () => (await admin.topics.route('TBW102')).brokerDatas,
    () => admin.topics.list({ all: true }),
    () => admin.requests.allBrokers({})
  ]
  for (const lookUp of lookups) {
    nameServers.prefer(empty.address)
    assert.notEqual((await lookUp()).length, 0)
    assert.equal(nameServers.chosen, good.address)
  }
})

it('a broker registers with a restarted name server before its next period', { timeout: 40_000 }, async t => {
  await using first = await NameServer.start({ port: 0 })
  const { address } = first
  const server = await startServer({ nameServers: [address], config: { registerNameServerPeriod: 60_000 } })
  t.after(() => server.shutdown())
  await first.shutdown()
  await using second = await NameServer.start({ port: Number(address.split(':')[1]) })
  await using admin = new Admin({ namesrvAddr: second.address })
  await admin.start()
  await until('the broker has registered', async () => (await admin.requests.allBrokers({})).length === 1)
})
