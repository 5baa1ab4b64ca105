/** The arguments of `Admin`, and the flags of the commands. */
import { after, before } from 'node:test'
import { type Admin, type TopicSettings, startServer } from '../../../ts/index.js'
import { succeeds } from '../../support/cli.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { meant, means, refused } from '../../support/meant.js'

const owned = new AsyncDisposableStack()
let admin: Admin
let address: string
let topics = 0

before(async () => {
  const server = owned.use(await startServer())
  address = server.nameServerAddress
  admin = owned.use(await startAdmin(server))
  await owned.use(await startProducer(server)).send({ topic: 'Orders', body: 'paid' })
})
after(() => owned.disposeAsync())

/** Calls a method without its types, and collects what it yields. */
function call(path: string, ...args: unknown[]): () => Promise<unknown> {
  const [part, method] = path.split('.') as [string, string]
  return async () => {
    const result = Reflect.get(admin, part)[method](...args)
    return Symbol.asyncIterator in result ? Array.fromAsync(result) : result
  }
}

const countRead = (options: object) => async () =>
  (await Array.fromAsync(admin.messages.read('Orders', options))).length
const inAnHour = Temporal.Now.instant().add({ hours: 1 })
const POLICY = { resource: 'Topic:Orders', actions: ['Pub'], decision: 'Allow' }

meant('the arguments of Admin', [
  [
    'a dry run that a call does not have',
    call('topics.delete', 'Orders', { dryRun: true }),
    refused(/no option dryRun/)
  ],
  [
    'brokers for a call that changes all',
    call('offsets.reset', 'g', 'Orders', 'end', { brokers: ['a'] }),
    refused(/no option brokers/)
  ],
  ['broker for brokers', call('groups.delete', 'g', { broker: 'a' }), refused(/did you mean brokers\?/)],
  [
    'one name for brokers',
    call('groups.delete', 'g', { brokers: 'a' }),
    refused(/brokers of groups.delete\(\) must be an array/)
  ],
  ['no brokers', call('groups.create', 'g', {}, { brokers: [] }), refused(/with at least one name/)],
  ["'false' for a flag", call('messages.replay', 'g', { onlyGroup: 'false' }), refused(/must be true or false/)],
  ["'false' as an argument", call('brokers.setWritable', 'a', 'false'), refused(/argument 2 .* true or false/)],
  ['a second topic', call('topics.delete', 'Orders', 'Jobs'), refused(/argument 2 .* must be an object/)],
  ['a list of topics', call('topics.delete', ['Orders']), refused(/argument 1 .* must be a string/)],
  ['a missing group', call('groups.lag'), refused(/must be a string, not undefined/)],
  ['a count for settings', call('topics.create', 'Counted', 16), refused(/argument 2 .* must be an object/)],
  ['a Map for settings', call('cluster.updateSettings', new Map([['a', 'b']])), refused(/must be an object/)],
  ['a bare signal', call('topics.list', new AbortController().signal), refused(/must be an object/)],
  ['an id for a message', call('messages.resend', 'AC11'), refused(/must be a received message/)],
  [
    'a password for settings, without showing it',
    call('access.createUser', 'shop', 'secret'),
    refused(/not a string$/)
  ],
  [
    'a misspelt setting of a user',
    call('access.updateUser', 'shop', { status: 'disable' }),
    refused(/no option status; .*userStatus/)
  ],
  [
    'a misspelt limit of a policy',
    call('access.allow', 'User:a', [{ ...POLICY, sourceIp: ['::1'] }]),
    refused(/did you mean sourceIps/)
  ],
  ['a misspelt option of a listing', call('messages.read', 'Orders', { since: 0 }), refused(/did you mean begin\?/)],
  ['an option without a value', countRead({ cluster: undefined }), means(1)],
  [
    'an Instant',
    async () => [await countRead({ begin: inAnHour })(), await countRead({ end: inAnHour })()],
    means([0, 1])
  ],
  ['seconds', call('offsets.reset', 'g', 'Orders', Math.floor(Date.now() / 1_000)), refused(/in seconds/)],
  ['a time ago as a negative number', countRead({ begin: -60_000 }), refused(/must be a Date/)],
  ["another word for 'begin'", call('offsets.reset', 'g', 'Orders', 'earliest'), refused(/'begin' and 'end'/)],
  [
    "RocketMQ's date as a number",
    call('topics.purge', 'Orders', { before: 20260131103000 }),
    refused(/in yyyyMMddHHmmss/)
  ],
  ['microseconds', call('topics.purge', 'Orders', { before: Date.UTC(2026, 0) * 1_000 }), refused(/in microseconds/)]
])

/** The read and write queues of a new topic after these steps. */
const queuesAfter =
  (created: TopicSettings, ...changes: TopicSettings[]) =>
  async () => {
    const topic = `Topic${topics++}`
    await admin.topics.create(topic, created)
    for (const change of changes) await admin.topics.update(topic, change)
    return queuesOf(topic)
  }

async function queuesOf(topic: string): Promise<number[]> {
  const [broker] = await admin.brokers.list()
  const { readQueueNums, writeQueueNums } = await admin.topics.config(topic, broker!.brokerName)
  return [readQueueNums, writeQueueNums]
}

meant('the queues of a topic', [
  ['many write queues alone', queuesAfter({ writeQueueNums: 16 }), means([16, 16])],
  ['few read queues alone', queuesAfter({ readQueueNums: 2 }), means([2, 2])],
  ['more write queues later', queuesAfter({}, { writeQueueNums: 12 }), means([12, 12])],
  ['fewer write queues later', queuesAfter({}, { writeQueueNums: 2 }), means([8, 2])],
  ['fewer read queues first', queuesAfter({}, { readQueueNums: 2 }), refused(/lower writeQueueNums first/)],
  [
    'both counts with queues that nobody reads',
    queuesAfter({ readQueueNums: 2, writeQueueNums: 4 }),
    refused(/never be consumed/)
  ],
  [
    'write queues alone in a declaration',
    () => admin.apply({ topics: { Declared: { writeQueueNums: 12 } } }).then(() => queuesOf('Declared')),
    means([12, 12])
  ],
  [
    'the description of such a topic',
    async () => {
      await admin.apply({ topics: { Described: { readQueueNums: 2, writeQueueNums: 4 } } })
      return queuesOf('Described')
    },
    means([4, 4])
  ]
])

const command =
  (...words: string[]) =>
  () =>
    succeeds([...words, '-n', address])
const purge = (time: string) => command('topics', 'purge', 'Orders', '--dry-run', '--before', time)

meant('the flags of a command', [
  ['the abbreviation of a zone', purge('2026-01-31 10:30:00 +0800 CST'), refused(/Give an offset/)],
  ['a date with slashes', purge('01/02/2026'), refused(/must be a time/)],
  ['seconds', purge('1767225600'), refused(/must be a time/)],
  ['microseconds', purge('1767225600000000'), refused(/must be a time/)],
  ['a date without its seconds', purge('202601311030'), refused(/must be a time/)],
  ['two filters', command('consume', '-t', 'Orders', '--tags', 'a', '--tags', 'b'), refused(/'a \|\| b'/)],
  ['two keys', command('send', '-t', 'Orders', '--keys', 'a', '--keys', 'b', 'x'), refused(/separate keys by spaces/)],
  ['an unset variable', command('send', '-t', 'Orders', '--ordering-key', '', 'x'), refused(/must not be blank/)],
  [
    'more write queues',
    () => command('topics', 'create', 'Wide', '-w', '12')().then(() => queuesOf('Wide')),
    means([12, 12])
  ]
])
