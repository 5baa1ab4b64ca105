/**
 * A rolling upgrade of two sets that each have their own users. PREVIOUS_RELEASE is the directory of a built checkout.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { fillFirstSet, fillSecondSet, settleDifferences } from '../support/checks/differing-sets.js'
import { startProducer } from '../support/clients/clients.js'
import { keyOf } from '../support/servers/secured-setup.js'
import { SECURED, accepts, superUser } from '../support/servers/secured-site.js'
import { Site } from '../support/servers/site.js'

const previous = process.env['PREVIOUS_RELEASE']
const skip = process.platform === 'win32' || (previous === undefined && 'PREVIOUS_RELEASE is not set')

for (const order of ['first set first', 'second set first']) {
  test(`an upgrade widens no access and locks nobody out, with the ${order}`, { skip }, async t => {
    const program = join(previous!, 'dist/cli/main.js')
    await using first = await (await Site.plan(SECURED)).start(program)
    const { admin } = first
    if ('stateKeeper' in (await admin.brokers.runtime('broker-a'))) return t.skip('its sets cannot differ')
    await using second = await Site.plan(SECURED)
    const asSecondSet = second.asSetOf(first, 'set2')
    await Promise.all(second.nodes.map(node => node.start(asSecondSet, program)))
    await second.ready(second.nodes, admin)
    await fillFirstSet(admin, { brokers: ['broker-a'] })
    await fillSecondSet(admin, { brokers: ['set2'] })
    await admin.topics.create('Events')
    const client = { credentials: keyOf('both'), sendMsgTimeout: 30_000, onError: () => undefined }
    await using producer = await startProducer(first, client)

    const nodes = [
      ...first.nodes.map(node => ({ node, flags: first.asCluster })),
      ...second.nodes.map(node => ({ node, flags: asSecondSet }))
    ]
    let sent = 0
    for (const { node, flags } of order === 'first set first' ? nodes : nodes.toReversed()) {
      await admin.replicas.drain(node.address)
      await node.stop()
      await node.start(flags)
      await first.ready([node])
      for (let count = 0; count < 16; count++) await producer.send({ topic: 'Events', body: String(sent++) })
      // Changes reach both releases.
      await admin.access.createUser('passing', superUser('passing'))
      for (const each of nodes) assert.ok(await accepts(first, each.node.address, 'passing'), each.node.address)
      await admin.access.deleteUser('passing')
      for (const each of nodes) assert.ok(!(await accepts(first, each.node.address, 'passing')), each.node.address)
    }
    await settleDifferences(first, second)
    const bodies = new Set<string>()
    for await (const message of admin.messages.read('Events')) bodies.add(message.body.toString())
    assert.equal(bodies.size, sent)
  })
}
