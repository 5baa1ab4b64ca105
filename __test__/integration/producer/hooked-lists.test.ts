/** Sends that share a request to Apache's broker, while an RPC hook sees each request. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { RPCHook } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import { FakeCluster, stored } from '../../support/fakes/fake-server.js'

const OFFSET_ID = '7F00000100002A9F0000000000000001'

function bodiesIn(list: Buffer): string[] {
  const bodies = []
  for (let at = 0; at < list.length; at += list.readInt32BE(at)) {
    bodies.push(list.toString('utf8', at + 20, at + 20 + list.readInt32BE(at + 16)))
  }
  return bodies
}

async function startBroker(): Promise<FakeCluster> {
  const cluster = await FakeCluster.start('a')
  cluster.onSend = ({ request, socket }) => {
    const count = request.code === RequestCode.SEND_BATCH_MESSAGE ? bodiesIn(request.body).length : 1
    socket.write(stored(request, { msgId: Array.from({ length: count }, () => OFFSET_ID).join(',') }))
  }
  return cluster
}

describe('automatic lists with an RPC hook', () => {
  it('carry each message once, with what the hook has added', async () => {
    await using cluster = await startBroker()
    const rpcHook: RPCHook = {
      doBeforeRequest: (_address, { extFields }) => void (extFields['stamp'] = 'seen'),
      doAfterResponse() {}
    }
    await using producer = await startProducer(cluster, { autoBatch: true, rpcHook })
    await producer.send({ topic: 'T', body: 'first' })
    cluster.sends.length = 0
    const bodies = numbered('message', 50)
    await Promise.all(bodies.map(body => producer.send({ topic: 'T', body })))
    const requests = cluster.sends.map(({ request }) => request)
    assert.ok(requests.length < bodies.length, `${requests.length} requests`)
    assert.deepEqual(requests.flatMap(({ body }) => bodiesIn(body)).sort(), bodies.sort())
    assert.ok(requests.every(({ extFields }) => extFields['stamp'] === 'seen'))
  })

  it('fail all their sends, and send nothing, if the hook throws', async () => {
    await using cluster = await startBroker()
    let isBroken = false
    const rpcHook: RPCHook = {
      doBeforeRequest(_address, { code }) {
        if (isBroken && code === RequestCode.SEND_BATCH_MESSAGE) throw new Error('the hook is broken')
      },
      doAfterResponse() {}
    }
    await using producer = await startProducer(cluster, { autoBatch: true, rpcHook })
    await producer.send({ topic: 'T', body: 'first' })
    isBroken = true
    const sends = numbered('message', 50).map(body => producer.send({ topic: 'T', body }))
    await Promise.all(sends.map(send => assert.rejects(send, /the hook is broken/)))
    assert.equal(cluster.sends.length, 1)
  })
})
