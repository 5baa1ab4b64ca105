/** A server stops while its clients have requests on their way. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { it } from 'node:test'
import { startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { numbered, startAdmin, startProducer } from '../../support/clients/clients.js'
import { StaleClient, sendFields } from '../../support/clients/stale-client.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { startBehindLink } from '../../support/servers/linked-server.js'

allowInFile(OUTAGE)

/** On the link they take about a second. */
const BODIES = numbered('x'.repeat(600), 40)
const SLOW = { upMbits: 0.256, roundTripMs: 40 }

async function storedAfterRestart(dataDir: string): Promise<string[]> {
  await using server = await startServer({ dataDir })
  await using admin = await startAdmin(server)
  return (await bodiesIn(admin, 'Orders')).filter(body => body !== 'first')
}

for (const method of ['send', 'sendOneway'] as const) {
  it(`stores what has left a producer by ${method}() when the stop begins`, async () => {
    using directory = new TemporaryDirectory()
    await using server = await startBehindLink(SLOW, { dataDir: directory.path })
    await using producer = await startProducer(server, { sendMsgTimeout: 30_000 })
    await producer.send({ topic: 'Orders', body: 'first' })

    const underWay = server.link.up.untilCarried(3_000)
    const messages = BODIES.map(body => ({ topic: 'Orders', body }))
    const sent = Promise.all(
      messages.map(each => (method === 'send' ? producer.send(each) : producer.sendOneway(each)))
    )
    await underWay
    await server.direct.shutdown()
    await sent
    assert.deepEqual(await storedAfterRestart(directory.path), BODIES)
  })
}

it("stores the one-way sends of Apache's client until that has seen the end of the connection", async () => {
  using directory = new TemporaryDirectory()
  await using server = await startServer({ dataDir: directory.path })
  using client = new StaleClient(server.brokerAddress)
  client.socket.allowHalfOpen = true
  await client.send('Orders', 'first')

  const stopped = server.shutdown()
  await once(client.socket, 'end')
  for (const body of BODIES) client.oneway(RequestCode.SEND_MESSAGE_V2, sendFields('Orders'), body)
  const unanswered = client.send('Orders', 'its client sends it again')
  client.socket.end()
  await Promise.all([stopped, assert.rejects(unanswered, /has closed/)])
  assert.deepEqual(await storedAfterRestart(directory.path), BODIES)
})
