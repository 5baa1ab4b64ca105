/** Another broker gets the address of the one in a client's route. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NameServer, startServer } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { freePort, freePorts } from '../../support/ports.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND)

it('a broker takes the sends that name it, no broker or a static topic, and refuses the others', async () => {
  await using server = await startServer({ config: { brokerName: 'shop' } })
  using client = new StaleClient(server.brokerAddress)
  for (const fields of [{ n: 'shop' }, {}, { n: '' }, { n: '__syslo__global__' }]) {
    assert.equal((await client.send('Orders', 'meant', fields)).code, ResponseCode.SUCCESS)
  }

  const long = { topic: 'Orders', queueId: '0', sysFlag: '0', bornTimestamp: '0', flag: '0', bname: 'staging' }
  const back = { group: 'billing', offset: '0', delayLevel: '0', bname: 'staging' }
  const refusals = [
    await client.send('Orders', 'astray', { n: 'staging' }),
    await client.request(RequestCode.SEND_MESSAGE, long, 'astray'),
    await client.request(RequestCode.CONSUMER_SEND_MSG_BACK, back)
  ]
  for (const { code, remark } of refusals) {
    assert.equal(code, ResponseCode.SERVICE_NOT_AVAILABLE)
    assert.match(remark!, /belongs to broker shop, and the message is meant for broker staging/)
  }
})

it('a broker of another installation refuses the sends although it has the same name', async () => {
  await using nameServer = await NameServer.start({ port: 0 })
  const port = await freePort()
  await using own = await startServer({ port, nameServers: [nameServer.address] })
  await using producer = await startProducer({ nameServerAddress: nameServer.address })
  await producer.send({ topic: 'Orders', body: 'before' })
  await own.shutdown()

  await using other = await startServer({ port })
  await using admin = await startAdmin(other)
  await admin.topics.create('Orders')
  const sends = ['a', 'b'].map(body => producer.send({ topic: 'Orders', body }))
  await Promise.all(sends.map(send => assert.rejects(send, /a broker of that name with other data/)))
  assert.deepEqual(await bodiesIn(admin, 'Orders'), [])
})

for (const method of ['send', 'sendOneway'] as const) {
  it(`a producer goes on with ${method}() at its own broker after that was emptied`, async () => {
    const ports = await freePorts()
    await using before = await startServer(ports)
    await using producer = await startProducer(before, { sendMsgTimeout: 30_000 })
    await producer.send({ topic: 'Orders', body: 'before' })
    await before.shutdown()

    await using emptied = await startServer(ports)
    await using admin = await startAdmin(emptied)
    const message = { topic: 'Orders', body: 'after' }
    await (method === 'send' ? producer.send(message) : producer.sendOneway(message))
    await until('it is stored', async () => (await bodiesIn(admin, 'Orders')).join() === 'after')
    await producer.shutdown()
  })
}
