/** What each command of mqadmin prints of our broker and name server, beside what it prints of Apache's. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { TransactionProducer } from '../../ts/index.js'
import { TemporaryDirectory } from '../support/owned.js'
import { freePort } from '../support/ports.js'
import { NativeServer } from '../support/servers/native-server.js'
import { until } from '../support/until.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'
import { JavaClient } from './helpers/java-client.js'

/** A broker with its name server, and mqadmin for them. */
interface Side {
  readonly nameServer: string
  readonly address: string
  readonly java: JavaClient
  readonly home: string
  readonly metricsPort: number
}

/** In this order, as some need what others have made. `B` stands for `-b` with the broker, `C` for the cluster, `HOME` for a directory. */
const USES = `
updateTopic B -t One -r 4 -w 4
updateTopic C -t Two -r 2 -w 2 -o true -a +message.type=FIFO
updateTopicList B -f HOME/topics.json
updateTopicPerm B -t One -p 4
updateTopicPerm C -t One -p 6
topicList
topicList -c
topicRoute -t One
topicRoute -t Listed -l
topicClusterList -t One
allocateMQ -t Two -i 10.0.0.1,10.0.0.2
updateOrderConf -t Two -m put -v broker-a:2
updateOrderConf -t Two -m get
updateOrderConf -t Two -m delete
updateSubGroup B -g made -r 5
updateSubGroup C -g ordered -o true
updateSubGroupList B -f HOME/groups.json
getConsumerConfig -g made
setConsumeMode B -t One -g made -m POP -q 4
setConsumeMode C -t One -g made -m PULL
sendMessage -t One -p hello -k key1 -c TagA -b broker-a -i 1
sendMessage -t One -p traced -k key2 -c TagB -b broker-a -i 1 -m true
topicStatus -t One
consumeMessage -t One -g made -b broker-a -i 1 -o 0 -c 2
queryMsgByKey -t One -k key1
queryMsgByOffset -t One -b broker-a -i 1 -o 0
printMsg -t One -d true
printMsgByQueue -t One -a broker-a -i 1 -p true -d true -f true
queryCq -t One -q 1 -i 0 -c 10 B
queryCq -t One -q 1 -i 1 -c 1 B -g online
queryCq -t One -q 9 -i 0 -c 1 B
consumerProgress
consumerProgress -g online
consumerProgress -g online -t One
consumerProgress -g online -s true
consumerStatus -g online
consumerStatus -g online B -s
consumerConnection -g online
consumerConnection -g online B
producerConnection -g nobody -t One
producer B
updateSubGroup B -g copied
cloneGroupOffset -s online -d copied -t One -o true
consumerProgress -g copied
resetOffsetByTime -g copied -t One -s 0
resetOffsetByTime -g copied -t One -s now
resetOffsetByTime -g copied -t One -s -1 B -q 1 -o 1
skipAccumulatedMessage -g copied -t One
resetOffsetByTime -g online -t One -s now
statsAll
statsAll -t One
brokerConsumeStats B
brokerConsumeStats B -o true -l 1
clusterList
clusterList -m
clusterList C
updateBrokerConfig B -k fileReservedTime -v 48
updateBrokerConfig C -k autoCreateTopicEnable -v false
sendMessage -t Unknown -p x
updateBrokerConfig C -k autoCreateTopicEnable -v true
updateBrokerConfig B -k brokerPermission -v 4
topicRoute -t One
updateBrokerConfig B -k brokerPermission -v 6
topicRoute -t One
updateBrokerConfig B -k brokerConfigPath -v /tmp/x
updateNamesrvConfig -k orderMessageEnable -v true
updateNamesrvConfig -k kvConfigPath -v /tmp/x
updateKvConfig -s ORDER_TOPIC_CONFIG -k One -v broker-a:4
topicRoute -t One
deleteKvConfig -s ORDER_TOPIC_CONFIG -k One
wipeWritePerm -b broker-a
topicRoute -t One
addWritePerm -b broker-a
cleanExpiredCQ B
cleanExpiredCQ C
cleanUnusedTopic B
deleteExpiredCommitLog B
checkMsgSendRT -t One -a 3 -s 10
sendMsgStatus -b broker-a -s 10 -c 3
exportMetadata C -f HOME/exported
exportMetadata B -t -f HOME/exported
exportMetadata B -g -f HOME/exported
exportConfigs C -f HOME/exported
exportMetrics C -f HOME/exported
haStatus B
haStatus C
resetMasterFlushOffset B -o 0
deleteSubGroup B -g made -r true
deleteSubGroup C -g ordered
deleteTopic C -t Two
topicRoute -t Two
updateStaticTopic C -t Static -qn 2
topicRoute -t Static
topicStatus -t Static
updateStaticTopic C -t Static -qn 3
topicRoute -t Static
sendMessage -t Static -p x
remappingStaticTopic C -t Static
`

/** These can be asked again until what others do has come to its end. */
const READS = /^(?:topic|consumer|producer|stats|cluster|broker|query|haStatus)/
/** What these measure is never the same. */
const MEASURES = /^(?:statsAll|brokerStatus|clusterList|checkMsgSendRT|sendMsgStatus|sendMessage -t Static|haStatus)/

/** These describe the internals of Apache's POP buffer and revive log, or its exporter. */
const NOT_MEASURED = /^(?:rocketmq_pop_|target_info)/

const labels = (sample: string) =>
  [...sample.matchAll(/(\w+)="([^"]*)/g)].map(([, name, value]) => (name === 'le' ? `le=${value}` : name!)).toSorted()

/** Each metric with the names of its labels, and the bounds of its classes. */
async function metrics({ metricsPort }: Side): Promise<Set<string>> {
  const page = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text()
  const samples = page.split('\n').filter(line => line !== '' && !line.startsWith('#') && !NOT_MEASURED.test(line))
  return new Set(samples.map(sample => [/^\w+/.exec(sample)![0], ...labels(sample)].join(' ')))
}

const hasMeasuredLast = (names: Set<string>): boolean =>
  ['rocketmq_delay_message_latency', 'rocketmq_finish_message_latency'].every(name =>
    [...names].some(metric => metric.startsWith(name))
  )

/** The settings that a broker tells. */
const settings = (printed: string) =>
  new Map(printed.match(/^\w+ += .*$/gm)!.map(line => line.split(/ += +/) as [string, string]))

/**
 * A client that a command of mqadmin had for itself. Apache's broker may take its heartbeat after its connection has
 * closed; it then lists the client for two minutes more.
 */
const OF_ENDED_COMMANDS = /^.*\(CLIENT_INNER_PRODUCER\).*@STREAM.*\n?/gm

/** The output without what differs from run to run; tables made of hashes have any order. */
function comparable(use: string, printed: string, { nameServer, address, home }: Side): string {
  const text = printed
    .replaceAll(OF_ENDED_COMMANDS, '')
    .replaceAll(/^\s+(?:at .*|\.\.\. \d+ more)\n/gm, '')
    .replaceAll(home, 'HOME')
    .replaceAll(nameServer, 'NAME SERVER')
    .replaceAll(address, 'BROKER')
    .replaceAll(/127\.0\.0\.1:\d+/g, 'CLIENT')
    .replaceAll(/[\d.]+@\d+#\d+/g, 'CLIENT ID')
    .replaceAll(/\b[\dA-F]{32,}\b/g, 'ID')
    .replaceAll(/\d{4}-\d\d-\d\d[ #]\d\d:\d\d:\d\d(?:[,:.]\d+)?/g, 'TIME')
    .replaceAll(/\b1[789]\d{11}\b/g, 'MS')
    .replaceAll(/\bcost \[\d+\]ms/g, 'cost')
    .replaceAll(/\d+\.\d+(?:E-?\d+)?/g, 'RATE')
    .replaceAll(/ +/g, ' ')
  const lines = (MEASURES.test(use) ? text.replaceAll(/\d+/g, '9') : text).split('\n')
  return lines
    .map(line => line.trim())
    .toSorted()
    .join('\n')
}

describe('mqadmin prints the same of our servers', () => {
  const open: AsyncDisposable[] = []
  const homes: TemporaryDirectory[] = []
  let sides: Side[]

  before(async () => {
    const ports = await Promise.all([freePort(), freePort()])
    const properties = (index: number) => ({
      brokerName: 'broker-a',
      traceTopicEnable: true,
      metricsExporterType: 'PROM',
      metricsPromExporterHost: '127.0.0.1',
      metricsPromExporterPort: ports[index]!
    })
    const apacheNameServer = await ApacheNameServer.start()
    open.push(apacheNameServer)
    const [apache, native, ...clients] = await Promise.all([
      ApacheBroker.start({ nameServerPort: apacheNameServer.port, properties: properties(0) }),
      NativeServer.start({ properties: properties(1) }),
      JavaClient.start(),
      JavaClient.start()
    ])
    open.push(apache, native, ...clients)
    sides = [
      { nameServer: apacheNameServer.address, address: apache.address },
      { nameServer: native.nameServer, address: native.address }
    ].map((addresses, index) => {
      const home = new TemporaryDirectory()
      homes.push(home)
      const topics = [{ topicName: 'Listed', readQueueNums: 2, writeQueueNums: 3, perm: 6 }, { topicName: 'Listed2' }]
      writeFileSync(join(home.path, 'topics.json'), JSON.stringify(topics))
      writeFileSync(join(home.path, 'groups.json'), JSON.stringify([{ groupName: 'listed', retryMaxTimes: 3 }]))
      return { ...addresses, java: clients[index]!, home: home.path, metricsPort: ports[index]! }
    })
    // A member that is connected all the time.
    await Promise.all(
      sides.map(async ({ nameServer, address, java }) => {
        await java.createTopic({ nameServer, brokerAddress: address, topic: 'One', queues: 4 })
        open.push(await java.join({ nameServer, topic: 'One', group: 'online' }))
      })
    )
  })

  after(async () => {
    for (const each of open.toReversed()) await each[Symbol.asyncDispose]()
    homes.forEach(home => home[Symbol.dispose]())
  })

  const run = (use: string, side: Side): Promise<string> => {
    const words = use.replaceAll('HOME', side.home).split(' ')
    const given = words.flatMap(word =>
      word === 'B' ? ['-b', side.address] : word === 'C' ? ['-c', 'DefaultCluster'] : word
    )
    return side.java.mqadmin(...given, '-n', side.nameServer)
  }

  const print = async (use: string) => Promise.all(sides.map(async side => comparable(use, await run(use, side), side)))

  for (const use of USES.trim().split('\n')) {
    it(use, async () => {
      let [apache, native] = await print(use)
      if (apache !== native && READS.test(use)) {
        const same = async () => {
          ;[apache, native] = await print(use)
          return apache === native
        }
        await until('both print the same', same, { timeoutMs: 20_000 }).catch(() => undefined)
      }
      assert.equal(native, apache)
    })
  }

  it('getBrokerConfig: the settings that both have, but for places, have the same values', async () => {
    const [apache, native] = (await Promise.all(sides.map(side => run('getBrokerConfig B', side)))).map(settings)
    const places = new Set([
      'bindAddress',
      'listenPort',
      'metricsPromExporterPort',
      'namesrvAddr',
      'storePathCommitLog',
      'storePathRootDir'
    ])
    const common = [...native!.keys()].filter(key => apache!.has(key) && !places.has(key))
    assert.ok(common.length > 80, `${common.length} settings`)
    assert.equal(native!.get('fileReservedTime'), '48')
    // docs/reference/settings.md names the defaults that differ on purpose.
    assert.deepEqual(
      common
        .filter(key => native!.get(key) !== apache!.get(key))
        .map(key => `${key}=${native!.get(key)}, not ${apache!.get(key)}`)
        .toSorted(),
      [
        'flushDiskType=SYNC_FLUSH, not ASYNC_FLUSH',
        'haTransferBatchSize=524288, not 32768',
        'slaveReadEnable=true, not false',
        'timerMaxDelaySec=31536000, not 259200',
        'transactionCheckMax=2147483647, not 15'
      ]
    )
  })

  it('Prometheus reads the same metrics with the same labels', async () => {
    // Of what mqadmin does not do there are metrics as well.
    for (const { nameServer } of sides) {
      await using producer = new TransactionProducer({
        namesrvAddr: nameServer,
        producerGroup: 'measured',
        transactionListener: { checkLocalTransaction: () => 'COMMIT_MESSAGE' }
      })
      await producer.start()
      await producer.sendMessageInTransaction({ topic: 'One', body: 'committed' }, () => 'COMMIT_MESSAGE')
      await producer.send({ topic: 'One', body: 'delayed', delayTimeMs: 3_600_000 })
    }
    const [apache, native] = await until('both have measured it', async () => {
      const both = await Promise.all(sides.map(metrics))
      return both.every(hasMeasuredLast) && both
    })
    assert.ok(apache!.size > 80, `${apache!.size} metrics`)
    const missing = [...apache!].filter(metric => !native!.has(metric))
    assert.deepEqual(missing, [])
  })
})
