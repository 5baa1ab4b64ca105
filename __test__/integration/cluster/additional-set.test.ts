/** Three more nodes join a secured cluster as further brokers. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { Cli, succeeds } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { SECURED, env } from '../../support/servers/secured-site.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const topic = 'Orders'
const DECLARATION = {
  topics: { [topic]: { queues: 2 } },
  groups: { consumers: {} },
  users: { shop: { password: keyOf('shop').secretKey, policies: [{ resource: '*', actions: ['Pub', 'Sub'] }] } }
}

it('an additional node set takes its share under load, through the addresses that clients have', async () => {
  await using first = await (await Site.plan(SECURED)).start()
  await first.admin.apply(DECLARATION)
  const client = { credentials: keyOf('shop'), pollNameServerInterval: 200 }
  await using producer = await startProducer(first, { ...client, sendMsgTimeout: 30_000 })
  await using consumer = await TestConsumer.start(first, { ...client, topic })
  const sent: string[] = []
  const sendUntilOn = (brokerName: string): Promise<unknown> =>
    until(`${brokerName} stores a message`, () => send().then(name => name === brokerName), { everyMs: 5 })
  const failures: unknown[] = []
  const send = async (): Promise<string | undefined> => {
    const body = String(sent.length + failures.length)
    const result = await producer.send({ topic, body }).catch((error: unknown) => void failures.push(error))
    if (result !== undefined) sent.push(body)
    return result?.messageQueue.brokerName
  }
  const load = sendUntilOn('set2')

  await using second = await Site.plan(SECURED)
  await second.join(first, 'set2')
  const changes = await first.admin.apply(DECLARATION)
  assert.deepEqual(
    changes
      .map(({ action, kind, brokers }) => `${action} ${kind} on ${brokers?.join()}`)
      .filter(line => !line.includes('group')),
    ['create topic on set2']
  )
  assert.deepEqual(await first.admin.apply(DECLARATION), [])
  await load
  const flags = ['-n', first.nameServerAddress]
  assert.doesNotMatch((await succeeds(['doctor', ...flags], env)).stdout, /replica.* (not in sync|down)|lacks/)
  await succeeds(['peers', 'wait', '--timeout', '30s', ...flags], env)

  const { master } = await first.admin.replicas.get('set2')
  await second.nodes.find(({ address }) => address === master?.address)!.stop('SIGKILL')
  await sendUntilOn('set2')
  await until('all is consumed', () => new Set(consumer.bodies).size === sent.length)
  assert.deepEqual(failures, [])

  await second.stop('SIGKILL')
  await until('a backup would miss a broker', async () => {
    const error = await succeeds(['backup', second.path('backup'), ...flags], env).catch(String)
    return typeof error === 'string' && error.includes('no replica of broker set2 runs')
  })
  await until('doctor reports that as a fault', async () => {
    const doctor = new Cli(['doctor', ...flags], env)
    return (await doctor.exited()) === 1 && doctor.stdout.includes('no replica of broker set2 runs')
  })
  assert.match((await succeeds(['replicas', ...flags], env)).stdout, /^set2 /m)

  const { replicas } = await first.admin.replicas.get('set2')
  for (const { id } of replicas) await succeeds(['replicas', 'remove', 'set2', String(id), '--yes', ...flags], env)
  await succeeds(['backup', second.path('backup'), ...flags], env)
  assert.doesNotMatch((await succeeds(['replicas', ...flags], env)).stdout, /set2/)
})
