/** Upgrades that skip 0.6.0. UNSUPPORTED_RELEASE is the directory of a built checkout of 0.5.0. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../support/background-errors.js'
import { fillFirstSet, fillSecondSet, settleDifferences } from '../support/checks/differing-sets.js'
import { startProducer } from '../support/clients/clients.js'
import { SECURED, accepts, superUser } from '../support/servers/secured-site.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const release = process.env['UNSUPPORTED_RELEASE']
const skip = process.platform === 'win32' || (release === undefined && 'UNSUPPORTED_RELEASE is not set')
const older = join(release ?? '', 'dist/cli/main.js')
const STEPS = 'Upgrade every node to 0.6.0 first, or stop all nodes'

for (const [kind, options] of Object.entries({ open: {}, secured: SECURED })) {
  test(`${kind} nodes refuse each other across the floor, and lose nothing`, { skip }, async () => {
    await using site = await (await Site.plan(options)).start(older)
    const { admin, nodes } = site
    await site.createTopic('Events')
    if (options === SECURED) await admin.access.createUser('shop', superUser('shop'))
    const client = { ...(options === SECURED && SECURED.client), sendMsgTimeout: 30_000 }
    await using producer = await startProducer(site, client)
    let sent = 0
    const send = async (): Promise<void> => {
      for (let count = 0; count < 16; count++) await producer.send({ topic: 'Events', body: String(sent++) })
    }
    await send()

    const master = await site.master()
    const node = nodes.find(each => each !== master)!
    const { masterEpoch } = await admin.replicas.get('broker-a')
    await node.stop()
    node.spawn()
    await until('the new slave refuses its master', () => node.output.includes(STEPS))
    await until('it says why it is not ready', async () =>
      (await admin.replicas.readiness(node.address)).reason?.includes(STEPS)
    )
    await send()
    assert.equal((await admin.replicas.get('broker-a')).masterEpoch, masterEpoch)

    await node.stop()
    await node.start(site.asCluster, older)
    await site.ready()

    await site.stop('SIGTERM')
    await Promise.all(nodes.filter(each => each !== node).map(each => each.start()))
    await send()
    node.spawn(site.asCluster, older)
    await until('the new master refuses its slave', () => node.output.includes(STEPS))
    await until('the master says so too', () => nodes.some(each => each !== node && each.output.includes(STEPS)))
    await send()

    await node.stop()
    await node.start()
    await site.ready()
    if (options === SECURED) for (const { address } of nodes) assert.ok(await accepts(site, address, 'shop'), address)
    const bodies = new Set<string>()
    for await (const message of admin.messages.read('Events')) bodies.add(message.body.toString())
    assert.equal(bodies.size, sent)
  })
}

test('two sets that are stopped for their upgrade widen no access, and lock nobody out', { skip }, async () => {
  await using first = await (await Site.plan(SECURED)).start(older)
  await using second = await Site.plan(SECURED)
  await Promise.all(second.nodes.map(node => node.start(second.asSetOf(first, 'set2'), older)))
  await second.ready(second.nodes, first.admin)
  await fillFirstSet(first.admin, { brokers: ['broker-a'] })
  await fillSecondSet(first.admin, { brokers: ['set2'] })

  await second.stop('SIGTERM')
  await first.stop('SIGTERM')
  await first.start()
  await second.join(first, 'set2')
  await settleDifferences(first, second)
})
