/** Our admin client on Apache's name server and broker. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, Producer, type RPCHook } from '../../ts/index.js'
import { RequestCode } from '../../ts/remoting/request-code.js'
import { NOT_FOUND, allowInFile } from '../support/background-errors.js'
import { describeAdminCommands } from '../support/checks/admin-commands.js'
import { describeAdministration, describeRareAdministration } from '../support/checks/administration.js'
import { describeDeclarations } from '../support/checks/declarations.js'
import { untilDispatched } from '../support/clients/topics.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'
import { PEER_VERSION } from './helpers/java-peer.js'
import { JavaClient } from './helpers/java-client.js'

allowInFile(NOT_FOUND)

describe('an admin client', () => {
  let nameServer: ApacheNameServer
  let broker: ApacheBroker

  before(async () => {
    nameServer = await ApacheNameServer.start()
    broker = await ApacheBroker.start({ nameServerPort: nameServer.port })
  })

  after(async () => {
    for (const each of [broker, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  const cluster = () => ({ nameServer: nameServer.address, version: `V${PEER_VERSION.replaceAll('.', '_')}` })
  describeAdministration("on Apache's name server and broker", cluster)
  describeRareAdministration("at Apache's, what fewer need", cluster)
  describeAdminCommands("the commands at Apache's servers", cluster)
  describeDeclarations("a declaration on Apache's broker", () => nameServer.address)

  it('deletes declared groups without the request that would bring back one that was just deleted', async () => {
    const codes = new Set<number>()
    const rpcHook: RPCHook = { doBeforeRequest: (_, { code }) => void codes.add(code), doAfterResponse() {} }
    await using admin = new Admin({ namesrvAddr: nameServer.address, rpcHook })
    await admin.start()
    await admin.apply({ groups: { GoneA: {}, GoneB: {} } })
    codes.clear()
    await admin.apply({ groups: { GoneA: { absent: true }, GoneB: { absent: true } } }, { allowDeletions: true })
    assert.ok(codes.has(RequestCode.DELETE_SUBSCRIPTIONGROUP))
    assert.ok(!codes.has(RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG))
  })

  it('tells of a topic and a group what mqadmin tells', async () => {
    const namesrvAddr = nameServer.address
    await using admin = new Admin({ namesrvAddr })
    await using producer = new Producer({ namesrvAddr, producerGroup: 'Judged' })
    await Promise.all([admin.start(), producer.start()])
    await admin.topics.create('Judged', { readQueueNums: 2, writeQueueNums: 2 })
    await admin.groups.create('Judge')
    for (let i = 0; i < 5; i++) await producer.send({ topic: 'Judged', body: String(i) })
    await untilDispatched({ brokerPort: broker.port, topic: 'Judged', queues: 2 }, 5)
    const [{ queue } = { queue: undefined }] = (await admin.topics.stats('Judged')).queues
    await admin.offsets.set('Judge', queue!, 1)
    await using java = await JavaClient.start()
    const status = await java.mqadmin('topicStatus', '-n', namesrvAddr, '-t', 'Judged')
    const progress = await java.mqadmin('consumerProgress', '-n', namesrvAddr, '-g', 'Judge', '-t', 'Judged')
    const { queues } = await admin.topics.stats('Judged')
    assert.deepEqual(
      queues.map(each => [each.queue.brokerName, each.queue.queueId, each.minOffset, each.maxOffset].join(' ')),
      rowsOf(status, 4)
    )
    const lag = await admin.groups.lag('Judge', { topic: 'Judged' })
    assert.deepEqual(
      lag.queues.map(each =>
        ['Judged', each.queue.brokerName, each.queue.queueId, each.brokerOffset, each.consumerOffset, each.lag].join(
          ' '
        )
      ),
      rowsOf(progress, 6)
    )
    assert.match(progress, new RegExp(`Consume Diff Total: ${lag.lag}\n`))
  })
})

/** The first columns of the lines that tell of the broker. */
function rowsOf(output: string, columns: number): string[] {
  const rows = output.split('\n').filter(line => /^(?:Judged +)?broker-apache /.test(line))
  return rows.map(line => line.split(/ +/).slice(0, columns).join(' '))
}
