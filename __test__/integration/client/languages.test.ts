/** The language that requests name, by the versions of the servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NativeFrame } from '../../../ts/native.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { startProducer } from '../../support/clients/clients.js'
import { FakeCluster, reply } from '../../support/fakes/fake-server.js'
import { until } from '../../support/until.js'

const [OTHER, NODE_JS] = [7, 13]
const [PROXY, V5_3_1, V5_3_2] = [0, 475, 477]
const { HEART_BEAT, SEND_MESSAGE_V2, UNREGISTER_CLIENT } = RequestCode

/** Its responses to sends have the version 5.5.0, as when a proxy passes on those of a newer broker. */
async function clusterOf(versions: { nameServer: number; broker: number }): Promise<FakeCluster> {
  const cluster = await FakeCluster.start('a')
  cluster.nameServerVersion = versions.nameServer
  cluster.scripts.set(HEART_BEAT, (request, socket) => socket.write(reply(request, { version: versions.broker })))
  return cluster
}

function languagesOf({ requests }: FakeCluster, ...codes: number[]): NativeFrame['language'][] {
  return requests.filter(({ code }) => codes.includes(code)).map(({ language }) => language)
}

for (const [servers, version, language] of [
  ['a proxy', PROXY, OTHER],
  ['servers of 5.3.1', V5_3_1, OTHER],
  ['servers of 5.3.2', V5_3_2, NODE_JS]
] as const) {
  test(`all heartbeats and sends to ${servers} name ${language === OTHER ? 'OTHER' : 'NODE_JS'}`, async () => {
    await using cluster = await clusterOf({ nameServer: version, broker: version })
    await using producer = await startProducer(cluster)
    await producer.send({ topic: 'T', body: 'first' })
    await producer.sendOneway({ topic: 'T', body: 'one-way' })
    await Promise.all(['a', 'b'].map(body => producer.send({ topic: 'T', body })))
    assert.ok(languagesOf(cluster, HEART_BEAT).length > 0)
    const sends = cluster.sends.map(({ request }) => request.language)
    assert.deepEqual(new Set([...languagesOf(cluster, HEART_BEAT), ...sends]), new Set([language]))
  })
}

test('a broker that is newer than its name server gets NODE_JS once it has responded to a heartbeat', async () => {
  await using cluster = await clusterOf({ nameServer: V5_3_1, broker: V5_3_2 })
  await using producer = await startProducer(cluster)
  await until('a send names it', async () => {
    await producer.send({ topic: 'T', body: 'x' })
    return languagesOf(cluster, SEND_MESSAGE_V2).at(-1) === NODE_JS
  })
  assert.equal(languagesOf(cluster, HEART_BEAT)[0], OTHER)
})

test('a client registers again, as OTHER, at a broker that is older than its name server', async () => {
  await using cluster = await clusterOf({ nameServer: V5_3_2, broker: V5_3_1 })
  await using producer = await startProducer(cluster)
  await producer.send({ topic: 'T', body: 'x' })
  const last = (code: number): number => cluster.requests.findLastIndex(request => request.code === code)
  await until(
    'it has left and returned',
    () => last(UNREGISTER_CLIENT) >= 0 && last(HEART_BEAT) > last(UNREGISTER_CLIENT)
  )
  assert.equal(languagesOf(cluster, HEART_BEAT).at(-1), OTHER)
  assert.ok(cluster.requests.some(({ extFields }) => extFields['producerGroup'] === 'producers'))
})
