/**
 * A server's settings with a neighbouring name, type or spelling, and a client's option that this broker cannot honour.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import type { Admin, Server, ServerOptions } from '../../../ts/index.js'
import { NameServer, PushConsumer, SimpleConsumer, startServer } from '../../../ts/index.js'
import { allow } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { type Row, meant, means, refused } from '../../support/meant.js'
import { TemporaryDirectory } from '../../support/owned.js'

let server: Server
let admin: Admin

before(async () => {
  server = await startServer()
  admin = await startAdmin(server)
  await admin.topics.create('Orders')
})

after(async () => {
  await admin.shutdown()
  await server.shutdown()
})

/** The value of a setting in a server that was started with these options. */
async function startedWith(options: ServerOptions, key: string): Promise<string | undefined> {
  await using started = await startServer(options)
  await using own = await startAdmin(started)
  return (await own.brokers.config(started.brokerAddress))[key]
}

const keyOf = (text: string): string => /[\w.]+/.exec(text)![0]

/** A row for the text of a broker.conf. What it means is the value of its first key. */
const conf = (configText: string, outcome: Row[2]): Row => [
  JSON.stringify(configText),
  () => startedWith({ configText }, keyOf(configText)),
  outcome
]

/** A row for the option `config`. */
const config = (key: string, value: string | number | boolean, outcome: Row[2]): Row => [
  `{ ${key}: ${JSON.stringify(value)} }`,
  () => startedWith({ config: { [key]: value } }, key),
  outcome
]

async function warningsFor(...lines: string[]): Promise<readonly string[]> {
  await using started = await startServer({ configText: lines.join('\n') })
  return started.warnings
}

/** Throws what the command has printed, if it fails. */
async function run(...words: string[]): Promise<void> {
  await using command = cli(...words)
  if ((await command.exited()) !== 0) throw new Error(command.stderr)
}

async function runWithFile(text: string, ...words: string[]): Promise<void> {
  using directory = new TemporaryDirectory()
  const file = join(directory.path, 'server.conf')
  writeFileSync(file, text)
  await run(...words, '--port', '0', '-c', file)
}

async function startNameServer(configText: string): Promise<boolean> {
  await using nameServer = await NameServer.start({ port: 0, configText })
  return nameServer.address !== ''
}

const didYouMean = (name: string) => refused(new RegExp(`no such setting; did you mean ${name}\\?`))
const NO_EFFECT = ": a setting of Apache's broker that has no effect on this one"
/**
 * Real names of Apache's that are near to one of this broker's: of 4.x, 5.0.0, 5.5.1, a plug-in and the name server.
 */
const APACHE_NAMES = [
  'mapedFileSizeCommitLog',
  'maxDelayTime',
  'rocksdbCQSelectiveDoubleWriteEnable',
  'tieredStoreFileReservedTime',
  'timerWheelSnapshotIntervalMs',
  'orderMessageEnable'
]
/** Many files in use have these, although no release of Apache's reads them. */
const COPIED_NAMES = ['storePathConsumeQueue', 'storePathIndex', 'storeCheckpoint', 'checkTransactionMessageEnable']

meant('the name of a setting', [
  conf('fileReservedTme=720', refused(/line 1: fileReservedTme: no such setting; did you mean fileReservedTime\?/)),
  conf('timerWheelSnapshotFlush=true', means('true')),
  conf('FileReservedTime=720', didYouMean('fileReservedTime')),
  conf('file_reserved_time=720', didYouMean('fileReservedTime')),
  conf('"fileReservedTime": 720', didYouMean('fileReservedTime')),
  conf('autoCreateTopicEnabled=false', didYouMean('autoCreateTopicEnable')),
  conf('brokerIP=127.0.0.1', didYouMean('brokerIP1')),
  conf('allowTunnel=true', didYouMean('allowTunnels')),
  config('flushDiscType', 'SYNC_FLUSH', didYouMean('flushDiskType')),
  [
    'a misspelling in the file of `broker -c`',
    () => runWithFile('# Retention\nfileReservedTme=720\n', 'broker', '--name-server-port', '0'),
    refused(/server\.conf, line 2: fileReservedTme: no such setting; did you mean fileReservedTime\?/)
  ],
  [
    'a misspelling in the file of `namesrv -c`',
    () => runWithFile('allowTunnel=true\n', 'namesrv'),
    didYouMean('allowTunnels')
  ],
  [
    "a misspelling in a name server's configText",
    () => startNameServer('allowTunnel=true'),
    didYouMean('allowTunnels')
  ],
  ["Apache's names in a name server's configText", () => startNameServer('orderMessageEnable=true'), means(true)],
  [
    'a misspelling in `config set`',
    () => run('config', 'set', 'fileReservedTme=720', '-n', server.nameServerAddress),
    refused(/did you mean fileReservedTime\?/)
  ],
  [
    "real names of Apache's",
    () => warningsFor(...APACHE_NAMES.map(name => `${name}=true`)),
    means(APACHE_NAMES.map(name => name + NO_EFFECT))
  ],
  [
    'unknown names that are near to no setting with an effect',
    () => warningsFor(...[...COPIED_NAMES, 'sendMessageThreadPoolNum'].map(name => `${name}=1`)),
    means([...COPIED_NAMES, 'sendMessageThreadPoolNum'].map(name => `${name}: no such setting`))
  ]
])

meant('the value of a setting', [
  conf('traceOn=False', means('False')),
  conf('traceOn=yes', refused(/true or false expected \(did you mean true\?\)/)),
  conf('traceOn=0', refused(/did you mean false\?/)),
  conf('fileReservedTime = 720 ', means('720')),
  conf('fileReservedTime: 720', means('720')),
  conf('fileReservedTime=72h', refused(/a whole number of hours .* \(did you mean 72\?\)/)),
  conf('fileReservedTime=30d', refused(/did you mean 720\?/)),
  conf('fileReservedTime=-1', refused(/a whole number of hours from 0/)),
  conf('mappedFileSizeCommitLog=1GB', refused(/did you mean 1073741824\?/)),
  conf('maxMessageSize=1e6', refused(/did you mean 1000000\?/)),
  conf('diskMaxUsedSpaceRatio=0.8', refused(/did you mean 80\?/)),
  conf('maxDelayTimeMills=1d', refused(/did you mean 86400000\?/)),
  conf('flushDiskType=sync_flush', refused(/did you mean SYNC_FLUSH\?/)),
  conf('defaultMessageRequestMode=pop', refused(/did you mean POP\?/)),
  conf('priorityOrderAsc=no', refused(/did you mean false\?/)),
  conf('fileReservedTime="720"', refused(/did you mean 720\?/)),
  conf('brokerName="broker-b"', refused(/without quotes expected \(did you mean broker-b\?\)/)),
  conf("storePathRootDir='/data'", refused(/without quotes expected \(did you mean \/data\?\)/)),
  conf('storePathRootDir=C:\\data', refused(/with \\ written as \\\\ or \//)),
  conf('fileReservedTime=720 # 30 days', refused(/a comment needs a line of its own/)),
  conf('regionId=east # the first', refused(/a comment needs a line of its own/)),
  conf('storePathRootDir=/data\t#the big disk', refused(/a comment needs a line of its own/)),
  conf('regionId=east \\#2', means('east #2')),
  config('regionId', 'east #2', means('east #2')),
  // Scripts append to a file in order to override it, as Apache's broker allows.
  conf('fileReservedTime=48\nfileReservedTime=720', means('720')),
  config('fileReservedTime', '720', means('720')),
  config('maxMessageSize', 1e6, means('1000000')),
  config('fileReservedTime', 0.5, refused(/a whole number of hours/)),
  config('traceOn', 1, refused(/did you mean true\?/)),
  [
    'a unit in `config set`',
    () => run('config', 'set', 'fileReservedTime=30d', '-n', server.nameServerAddress),
    refused(/did you mean 720\?/)
  ]
])

const NAMES_NAMESPACE = refused(/does not support namespaceV2 \(test\).* set namespace instead/)

meant('namespaceV2 on this broker', [
  [
    'a producer with it',
    async () => {
      await using producer = await startProducer(server, { namespaceV2: 'test', onError: allow(/namespaceV2/) })
      await producer.send({ topic: 'Orders', body: 'test' })
    },
    NAMES_NAMESPACE
  ],
  [
    'a push consumer with it',
    async () => {
      const { promise, reject } = Promise.withResolvers<never>()
      const options = { namesrvAddr: server.nameServerAddress, consumerGroup: 'billing', namespaceV2: 'test' }
      await using consumer = new PushConsumer({ ...options, onError: reject })
      consumer.subscribe('Orders', '*', () => undefined)
      await Promise.all([consumer.start(), promise])
    },
    NAMES_NAMESPACE
  ],
  [
    'a simple consumer with it',
    async () => {
      const options = { namesrvAddr: server.nameServerAddress, consumerGroup: 'workers', namespaceV2: 'test' }
      await using consumer = new SimpleConsumer({ ...options, onError: allow(/namespaceV2/) })
      consumer.subscribe('Orders')
      await consumer.start()
      await consumer.receive({ waitMs: 0 })
    },
    NAMES_NAMESPACE
  ],
  [
    'a command with it',
    () => run('messages', 'export', '-t', 'Orders', '--namespace-v2', 'test', '-n', server.nameServerAddress),
    NAMES_NAMESPACE
  ]
])
