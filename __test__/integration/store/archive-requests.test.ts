/**
 * Requests for messages that only the archive has. The tests' addon asserts that no event loop reads it or an index, and a request that
 * fails this loses its connection.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Admin, type SendResult, type Server, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { startProducer } from '../../support/clients/clients.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { LITE_PARENT } from '../../support/clients/lite.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { repositoryRoot } from '../../support/repository.js'
import { portOf } from '../../support/servers/group-setup.js'
import { DAY_MS, SHORT_LOG, bodiesOf, filesIn, fillLogFile } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

/** They would take the messages, or their retention, from the requests after them. */
const DESTRUCTIVE = new Set<number>([
  RequestCode.UPDATE_AND_CREATE_TOPIC,
  RequestCode.DELETE_TOPIC_IN_BROKER,
  RequestCode.PURGE_TOPIC
])

/** With these, every request that reads messages starts at the first one. */
const COMMON_FIELDS = Object.fromEntries(
  new URLSearchParams(
    'queueId=0&key=k&clientId=c&destGroup=copy&isOrder=false&queueOffset=0&commitOffset=0&index=0&count=9&timestamp=1' +
      '&beginTimestamp=0&endTimestamp=9000000000000&isForce=true&delayLevel=0&unitMode=false&maxNum=9&maxMsgNum=9' +
      '&maxMsgNums=9&sysFlag=4&subscription=*&suspendTimeoutMillis=0&invisibleTime=60000&pollTime=0&bornTime=0&initMode=0' +
      '&extraInfo=0 1 60000 0 0 b 0 0&tranStateTableOffset=0&commitOrRollback=8&fromTransactionCheck=false'
  )
)

/** The list in the manual is generated from the request table. */
function servedCodes(): number[] {
  const row = /^\| Broker +\| ([\d, ]+)/m.exec(readFileSync(join(repositoryRoot(), 'internals/protocol.md'), 'utf8'))!
  return row[1]!.split(',').map(Number)
}

describe('with messages in the archive', () => {
  let server: Server
  let admin: Admin
  const first = new Map<string, SendResult>()

  before(async () => {
    server = await startServer({ clock: 'virtual', grpcPort: 0, config: SHORT_LOG })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await using producer = await startProducer(server)
    const settings = { readQueueNums: 1, writeQueueNums: 1, retentionMs: DAY_MS }
    await admin.topics.create('Plain', settings)
    await admin.topics.create('Parent', { ...settings, ...LITE_PARENT })
    for (const body of 'abc') {
      for (const place of [{ topic: 'Plain' }, { topic: 'Parent', liteTopic: 'n' }]) {
        const sent = await producer.send({ ...place, body, keys: 'k' })
        if (body === 'a') first.set(place.topic, sent)
      }
    }
    await fillLogFile(producer)
    await until('the first log file is deleted', () => {
      server.clock.advance('10s')
      return Number(filesIn(server.dataDir, 'commitlog')[0]) > 0
    })
  })
  after(async () => {
    await admin.shutdown()
    await server.shutdown()
  })

  for (const [topic, liteTopic] of [['Plain'], ['Parent', 'n'], ['%LMQ%$Parent$n']] as const) {
    it(`every request about ${topic} gets a response`, async () => {
      const msgId = first.get(topic === 'Plain' ? topic : 'Parent')!.offsetMsgId
      const position = String(BigInt(`0x${msgId.slice(-16)}`))
      const codes = servedCodes().filter(code => !DESTRUCTIVE.has(code))
      assert.ok(codes.length > 100, 'the list was found')
      const failed = []
      for (const code of codes) {
        const group = `g${code}_${topic.length}`
        const groups = { group, consumerGroup: group, producerGroup: group, srcGroup: group }
        const place = { topic, parentTopic: topic, ...(liteTopic && { liteTopic }), msgId }
        const fields = { ...COMMON_FIELDS, ...groups, ...place, offset: position, commitLogOffset: position }
        await admin.groups.create(group, liteTopic ? { liteParent: topic } : {})
        const remark = await rawCommand(portOf(server), code, fields).then(response => response.remark)
        if (remark?.includes('from its disk first')) failed.push(code)
      }
      assert.deepEqual(failed, [])
    })
  }

  for (const topic of ['Plain', 'Parent']) {
    /** A member that starts at the first message. */
    async function member(group: string, retryMaxTimes: number): Promise<GrpcClient> {
      const isLite = topic === 'Parent'
      await admin.groups.create(group, { retryMaxTimes, ...(isLite && { liteParent: topic }) })
      const [client, target] = [new GrpcClient(server.grpcAddress!), { topic: { name: topic }, group: { name: group } }]
      if (isLite) {
        const subscription = { group: target.group, subscriptions: [{ topic: target.topic }] }
        await client.telemetry({ clientType: 'LITE_SIMPLE_CONSUMER', subscription })()
        const change = { ...target, action: 'PARTIAL_ADD', liteTopicSet: ['n'], offsetOption: { timestamp: 1 } }
        assert.equal(await client.code('SyncLiteSubscription', change), 'OK')
      } else {
        const offset = { topic, consumerGroup: group, queueId: '0', commitOffset: '0' }
        await rawCommand(portOf(server), RequestCode.UPDATE_CONSUMER_OFFSET, offset)
      }
      return client
    }

    it(`a gRPC client makes a dead letter of one of ${topic}`, async () => {
      const group = `forwards${topic}`
      using client = await member(group, 3)
      const { messages } = await client.receive(topic, group, { batchSize: 1 })
      const { receiptHandle } = messages[0].systemProperties
      const request = { topic: { name: topic }, group: { name: group }, receiptHandle }
      assert.equal(await client.code('ForwardMessageToDeadLetterQueue', request), 'OK')
      assert.deepEqual(await bodiesOf(admin, `%DLQ%${group}`), ['a'])
    })

    it(`one of ${topic} becomes a dead letter when a gRPC client has used its attempts`, async () => {
      const group = `fails${topic}`
      using client = await member(group, 0)
      await until('it is a dead letter', async () => {
        await client.receive(topic, group, { batchSize: 1 })
        server.clock.advance('31s')
        return (await bodiesOf(admin, `%DLQ%${group}`).catch(() => ['none'])).includes('a')
      })
    })
  }
})
