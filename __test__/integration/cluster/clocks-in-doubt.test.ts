/** The clocks of a cluster drift apart, step together, or disagree without a majority. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { cli } from '../../support/cli.js'
import { startProducer } from '../../support/clients/clients.js'
import { HOUR_MS, bodiesOf, createTopic, sendNamed } from '../../support/servers/retention.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'
import { giveClocks, setAhead, skip } from '../helpers/wall-clocks.js'

const PRODUCER = { onError: () => undefined, sendMsgTimeout: 20_000 }
const EIGHT_HOURS = 8 * 3_600

async function untilDoctorSays(site: Site, finding: RegExp): Promise<void> {
  await until(`doctor says ${finding}`, async () => {
    await using doctor = cli('doctor', '-n', site.nameServerAddress)
    await doctor.exited()
    return finding.test(doctor.stdout.replaceAll(/\s+/g, ' '))
  })
}

describe('the clocks of a cluster', { skip }, () => {
  it('that have all drifted apart go by the middle one, and after a common step by the new time', async () => {
    await using site = await Site.plan()
    giveClocks(site, [0, 20, 60])
    const { admin } = await site.start()
    await using producer = await startProducer(site, PRODUCER)
    await createTopic(admin, 'Orders')
    const leadOfSend = async (): Promise<number> => {
      const before = Date.now()
      await sendNamed(producer, 'Orders', ['paid'])
      let last = 0
      for await (const { storeTimestamp } of admin.messages.read('Orders')) last = Math.max(last, storeTimestamp)
      return (last - before) / 1_000
    }
    const lead = await leadOfSend()
    assert.ok(lead > 15 && lead < 55, `${lead} s`)
    await untilDoctorSays(site, /the clock of broker broker-a .* ahead of the time of its replicas/)

    for (const node of site.nodes) setAhead(node, EIGHT_HOURS)
    await producer.send({ topic: 'Orders', body: 'reminder', delayMs: HOUR_MS })
    await producer.send({ topic: 'Orders', body: 'soon', delayMs: 1_000 })
    await until('the short delay has passed', async () => (await bodiesOf(admin, 'Orders')).includes('soon'))
    assert.deepEqual(await bodiesOf(admin, 'Orders'), ['paid', 'soon'])
  })

  it('that have all drifted apart let a drained master hand over', async () => {
    await using site = await Site.plan()
    giveClocks(site, [0, 20, 60])
    const { admin, nodes } = await site.start()
    const group = await until('the middle clock leads', async () => {
      const state = await admin.replicas.get('broker-a')
      return state.master?.address === nodes[1]!.address && state.replicas.every(({ inSync }) => inSync) && state
    })
    const { kept } = await admin.replicas.drain(group.master!.address)
    assert.deepEqual(kept, [])
  })

  it('that disagree without a majority let sends and reads go on, and make nothing expire or arrive early', async () => {
    await using site = await Site.plan({ settings: { recallMessageEnable: true } })
    giveClocks(site, [0, 0, 0])
    const { admin, nodes } = await site.start()
    await createTopic(admin, 'Orders', HOUR_MS)
    await createTopic(admin, 'Minute', 60_000)
    await until('a message that will expire is stored', () => admin.messages.publish({ topic: 'Minute', body: 'old' }))
    await Promise.all(nodes.map(node => node.stop()))
    // Eight hours pass, in which the first node's clock stands still.
    for (const node of nodes.slice(1)) setAhead(node, EIGHT_HOURS)
    await Promise.all(nodes.slice(0, 2).map(node => node.start(site.asCluster)))
    await untilDoctorSays(site, /the clocks of broker broker-a .* disagree/)

    await using producer = await startProducer(site, PRODUCER)
    await sendNamed(producer, 'Orders', ['paid'])
    await producer.send({ topic: 'Orders', body: 'timer', delayMs: HOUR_MS / 2 })
    const { recallHandle } = await producer.send({ topic: 'Orders', body: 'recalled', delayMs: HOUR_MS / 4 })
    const tick = { everyMs: HOUR_MS, message: { topic: 'Orders', body: 'tick' } }
    await assert.rejects(admin.schedules.set('tick', tick), /while its time is in doubt/)
    await producer.send({ topic: 'Orders', body: 'level', delayTimeLevel: 16 })
    await producer.send({ topic: 'Orders', body: 'soon', delayMs: 1_000 })
    assert.deepEqual(await bodiesOf(admin, 'Orders'), ['paid'])

    await nodes[2]!.start(site.asCluster)
    await site.ready()
    await until('the short delay has passed', async () => (await bodiesOf(admin, 'Orders')).includes('soon'))
    await until('old messages have expired', async () => (await bodiesOf(admin, 'Minute')).length === 0)
    await until('the recall is accepted', () => producer.recallMessage('Orders', recallHandle!))
    await until('the master has changed', () => admin.replicas.handOver('broker-a'))
    assert.deepEqual(await until('it is read', () => bodiesOf(admin, 'Orders')), ['paid', 'soon'])

    for (const node of nodes) setAhead(node, EIGHT_HOURS + 2_400)
    await until('the long delays have passed', async () => {
      const bodies = await bodiesOf(admin, 'Orders')
      return ['paid', 'timer', 'level'].every(body => bodies.includes(body))
    })
    assert.ok(!(await bodiesOf(admin, 'Orders')).includes('recalled'))
  })
})
