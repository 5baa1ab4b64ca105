/** What our broker tells administrators of the same work, beside what Apache's tells. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { RequestCode } from '../../ts/remoting/request-code.js'
import { rawCommand } from '../support/clients/raw-command.js'
import { NativeServer } from '../support/servers/native-server.js'
import { until } from '../support/until.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'

const TOPIC = 'Counted'
const GROUP = 'counting'
const COUNT = 30
const CLUSTER = 'DefaultCluster'

/** Names and keys of counters, with how much each grows by the work below. */
const COUNTERS = [
  ['TOPIC_PUT_NUMS', TOPIC, COUNT],
  ['TOPIC_PUT_NUMS', 'SCHEDULE_TOPIC_XXXX', 1],
  ['QUEUE_PUT_NUMS', 'SCHEDULE_TOPIC_XXXX@17', 1],
  ['GROUP_GET_NUMS', `${TOPIC}@${GROUP}`, COUNT],
  ['BROKER_PUT_NUMS', CLUSTER, COUNT + 2],
  ['BROKER_PUT_NUMS_WITHOUT_SYSTEM_TOPIC', CLUSTER, COUNT],
  ['BROKER_GET_NUMS', CLUSTER, COUNT],
  ['BROKER_GET_NUMS_WITHOUT_SYSTEM_TOPIC', CLUSTER, COUNT]
] as const

interface Growth {
  readonly sum: number
  readonly tps: number
  readonly avgpt: number
}

type StatsData = Readonly<Record<'statsMinute' | 'statsHour' | 'statsDay', Growth>>

/** A broker. */
interface Side {
  readonly port: number
}

async function json<T>(side: Side, code: number, fields: Readonly<Record<string, string>> = {}): Promise<T> {
  const answer = await rawCommand(side.port, code, fields)
  assert.equal(answer.code, 0, answer.remark)
  return JSON.parse(answer.body.toString()) as T
}

const runtimeInfo = async (side: Side) =>
  (await json<{ table: Record<string, string> }>(side, RequestCode.GET_BROKER_RUNTIME_INFO)).table

async function send(side: Side, queueId: number, properties: string): Promise<void> {
  const fields = {
    a: 'producers',
    b: TOPIC,
    c: 'TBW102',
    d: '4',
    e: String(queueId),
    f: '0',
    g: String(Date.now()),
    h: '0'
  }
  const rest = { i: properties, j: '0', k: 'false', m: 'false' }
  const answer = await rawCommand(
    side.port,
    RequestCode.SEND_MESSAGE_V2,
    { ...fields, ...rest },
    Buffer.from('x'.repeat(100))
  )
  assert.equal(answer.code, 0, answer.remark)
}

/** The same messages are sent to each broker, and the same are pulled. */
async function work(side: Side): Promise<void> {
  for (let i = 0; i < COUNT; i++) await send(side, 0, '')
  await send(side, 0, 'DELAY\u000118\u0002')
  await send(side, 0, 'TIMER_DELAY_SEC\u00013600\u0002')
  const queue = { consumerGroup: GROUP, topic: TOPIC, queueId: '0' }
  for (let offset = 0; offset < COUNT;) {
    const pull = { queueOffset: String(offset), maxMsgNums: '32', sysFlag: '4', subscription: '*', commitOffset: '0' }
    const answer = await rawCommand(side.port, RequestCode.PULL_MESSAGE, {
      ...queue,
      ...pull,
      suspendTimeoutMillis: '0',
      subVersion: '0',
      expressionType: 'TAG'
    })
    if (answer.code === 0) offset = Number(answer.extFields!['nextBeginOffset'])
  }
  await rawCommand(side.port, RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: '10' })
}

/** The form of a text: numbers, addresses and widths of columns do not count. */
const form = (text: string) =>
  text
    .replaceAll(/broker-apache|[\w.-]*broker-native/g, 'BROKER')
    .replaceAll(/\d+(\.\d+)?(E-?\d+)?/g, '9')
    .replaceAll(/[KMGT]?iB|\bB\b/g, 'B')
    .replaceAll(/ +/g, ' ')

/** Whether the rates of the first samples are there. */
const isReady = (info: Record<string, string>) =>
  info['putTps']!.trim() !== '' && info['getTransferredTps']!.trim() !== ''

/** The forms of all fields. */
const forms = (info: Record<string, string>) =>
  Object.fromEntries(
    Object.entries(info)
      .map(([key, value]) => [key.replace(/(?<=commitLogDiskRatio_).*/, 'DIRECTORY'), form(value)] as const)
      // Apache's has nothing to tell in its first minute.
      .filter(([key, value]) => !(key === 'putMessageDistributeTime' && value === 'null'))
  )

describe('of the same work', () => {
  let nameServer: ApacheNameServer
  let apacheBroker: ApacheBroker
  let nativeServer: NativeServer
  let apache: Side
  let native: Side

  before(async () => {
    nameServer = await ApacheNameServer.start()
    const properties = { brokerName: 'broker-native' }
    ;[apacheBroker, nativeServer] = await Promise.all([
      ApacheBroker.start({ nameServerPort: nameServer.port }),
      NativeServer.start({ properties })
    ])
    apache = apacheBroker
    native = nativeServer
    await Promise.all([work(apache), work(native)])
  })

  after(async () => {
    for (const each of [apacheBroker, nameServer, nativeServer]) await each?.[Symbol.asyncDispose]()
  })

  it("our broker counts what Apache's counts (315)", async () => {
    for (const [statsName, statsKey, sum] of COUNTERS) {
      const [theirs, ours] = await Promise.all(
        [apache, native].map(side =>
          until(`${statsName} of ${statsKey} has grown`, async () => {
            const data = await json<StatsData>(side, RequestCode.VIEW_BROKER_STATS_DATA, { statsName, statsKey })
            // A sample that was taken during the work has only a part of it.
            return data.statsMinute.sum >= sum && data
          })
        )
      )
      const of = (data: StatsData) => [data.statsMinute.sum, data.statsMinute.avgpt, Object.keys(data).toSorted()]
      assert.deepEqual(of(ours!), of(theirs!), `${statsName} of ${statsKey}`)
      assert.equal(ours!.statsMinute.sum, sum, `${statsName} of ${statsKey}`)
      assert.ok(ours!.statsMinute.tps > 0)
    }
  })

  it('our broker has each field of the runtime information in the same form (28)', async () => {
    const [theirs, ours] = await Promise.all(
      [apache, native].map(side =>
        until('rates are known', async () => {
          const info = await runtimeInfo(side)
          return isReady(info) && info
        })
      )
    )
    const [their, own] = [forms(theirs!), forms(ours!)]
    const common = Object.fromEntries(Object.entries(own).filter(([key]) => key in their))
    assert.deepEqual(common, their)
    const forOlderExporters = ['brokerVersion', 'getTransferedTps']
    const forDoctor = [
      'authenticationEnabled',
      'backupOverdueMillis',
      'bindAddress',
      'blockedScheduleCauses',
      'blockedSchedules',
      'clusterChecks',
      'damagedPlaces',
      'droppedMessages',
      'failurePutTotal',
      'ignoredRetention',
      'lastBackupTimestamp',
      'lastDamage',
      'lastDropReason',
      'lastRemovalReason',
      'latestMessageTimeStamp',
      'memoryBytes',
      'ownChecks',
      'packageVersion',
      'protocolLevel',
      'removedMessages',
      'removesUnread',
      'repairedPlaces',
      'sendObstacle',
      'sendObstacleDescription',
      'stalledServices',
      'stateKeeper',
      'tlsMode'
    ]
    const more = Object.keys(own).filter(key => !(key in their))
    assert.deepEqual(
      more.filter(key => key !== 'putMessageDistributeTime'),
      [...forOlderExporters, ...forDoctor].toSorted()
    )
    for (const key of ['msgPutTotalTodayNow', 'msgGetTotalTodayNow', 'scheduleMessageOffset_18']) {
      assert.equal(ours![key], theirs![key], key)
    }
  })

  it('our broker tells of timer messages that wait (61)', async () => {
    const [theirs, ours] = await Promise.all(
      [apache, native].map(side =>
        until('the message waits', async () => {
          const metrics = await json<{ timingCount: Record<string, { count: number }> }>(
            side,
            RequestCode.GET_TIMER_METRICS
          )
          return metrics.timingCount[TOPIC]?.count
        })
      )
    )
    assert.deepEqual([ours, theirs], [1, 1])
  })
})
