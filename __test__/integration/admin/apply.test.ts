/** `admin.apply()` and `admin.describe()`. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Admin, type Declaration, type Server, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { describeDeclarations, summaryOf } from '../../support/checks/declarations.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

describe('on one broker', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())
  describeDeclarations('a declaration', () => server.nameServerAddress)
})

const EVERYTHING = {
  topics: {
    Chats: { queues: 1, liteExpirationMs: 3_600_000, attributes: { 'message.type': 'LITE' } },
    Orders: { queues: 2, retentionMs: 86_400_000 }
  },
  groups: { billing: { maxInFlight: 8, rateLimit: 0.5 }, chat: { liteParent: 'Chats', liteMode: 'exclusive' } },
  users: {
    shop: {
      password: keyOf('shop').secretKey,
      policies: [
        { resource: 'Topic:Orders', actions: ['Pub', 'Sub'] },
        { resource: 'Group:bill*', actions: ['Sub'], decision: 'Deny', sourceIps: ['10.0.0.0/8', '::1'] }
      ]
    }
  },
  quotas: {
    defaultUser: { maxTopics: 0 },
    users: { shop: { maxTopics: 'unlimited' } },
    topics: { Orders: { maxBytes: 1_000_000, whenFull: 'dropOldest' } }
  },
  schedules: {
    binary: { everyMs: 3_600_000, paused: true, message: { topic: 'Orders', bodyBase64: '//4=' } },
    nightly: {
      cron: '0 3 * * MON-FRI',
      timeZone: 'Europe/Berlin',
      waitFor: 'billing',
      message: { topic: 'Orders', body: '{}', tags: 'report', keys: 'a b', properties: { region: 'eu' } }
    }
  }
} as const satisfies Declaration

const as = async (namesrvAddr: string, user: string, instanceName = user) => {
  const admin = new Admin({ namesrvAddr, credentials: keyOf(user), instanceName })
  await admin.start()
  return admin
}

describe('a declaration of everything', () => {
  it('is applied by three instances at once, and its description makes the same cluster again', async () => {
    await using first = await setUpSecured([])
    await using two = await as(first.namesrvAddr, 'root', 'two')
    await using three = await as(first.namesrvAddr, 'root', 'three')
    await Promise.all([first.admin, two, three].map(admin => admin.apply(EVERYTHING)))
    assert.deepEqual(await first.admin.apply(EVERYTHING), [])
    const described = await first.admin.describe()
    const { password, ...shop } = EVERYTHING.users.shop
    assert.deepEqual(described, { ...EVERYTHING, users: { root: { userType: 'Super' }, shop } })

    await using second = await setUpSecured([])
    await assert.rejects(second.admin.apply(described), /users\.shop: the user does not exist, so it needs a password/)
    assert.deepEqual(await second.admin.topics.list(), [])
    await second.admin.apply({ users: { shop: { password } } })
    await second.admin.apply(described)
    assert.deepEqual(await second.admin.describe(), described)
  })

  it('is deleted in the reverse order, and only if that is allowed', async () => {
    await using setup = await setUpSecured([])
    await setup.admin.apply(EVERYTHING)
    const absent = { absent: true } as const
    const policy = { users: { shop: { policies: [{ resource: 'Topic:Orders', ...absent }] } } }
    await assert.rejects(
      setup.admin.apply(policy),
      /users\.shop\.policies\[0\]: to delete policy .* needs allowDeletions/
    )
    await setup.admin.apply(policy, { allowDeletions: true })
    assert.deepEqual(
      (await setup.admin.access.rules())[0]!.policies.map(each => each.resource),
      ['Group:bill*']
    )
    const gone = {
      topics: { Orders: absent },
      groups: { billing: absent },
      users: { shop: absent },
      quotas: { users: { shop: absent } },
      schedules: { binary: absent, nightly: absent }
    }
    assert.deepEqual(summaryOf(await setup.admin.apply(gone, { allowDeletions: true })), [
      'delete schedule nightly',
      'delete schedule binary',
      'delete quota user shop',
      'delete group billing',
      'delete topic Orders',
      'delete user shop'
    ])
    assert.deepEqual(await setup.admin.apply(gone), [])
  })

  it('removes what is null, and resets what a schedule omits', async () => {
    await using setup = await setUpSecured([])
    await setup.admin.apply(EVERYTHING)
    const nightly = { cron: '0 3 * * MON-FRI', message: { topic: 'Orders', body: '{}' } }
    const declaration = {
      topics: { Chats: { liteExpirationMs: null }, Orders: { retentionMs: null } },
      groups: { billing: { rateLimit: null } },
      quotas: { topics: { Orders: { maxBytes: null } } },
      schedules: { nightly, binary: { ...EVERYTHING.schedules.binary, paused: false } }
    }
    assert.equal((await setup.admin.apply(declaration)).length, 6)
    assert.deepEqual(await setup.admin.apply(declaration), [])
    const { topics, groups, quotas, schedules } = await setup.admin.describe()
    assert.deepEqual(
      [topics!['Orders'], groups!['billing'], quotas!.topics],
      [{ queues: 2 }, { maxInFlight: 8 }, undefined]
    )
    assert.deepEqual(schedules!['nightly'], nightly)
  })
})

describe('a declared user', () => {
  it('gets a new password only if it has another, which no change shows', async () => {
    await using setup = await setUpSecured([])
    await setup.admin.apply({ users: { shop: { password: 'the old one' } } })
    const changes = await setup.admin.apply({ users: { shop: { password: 'the new one' } } })
    assert.deepEqual(changes[0]!.settings, [{ name: 'password', from: undefined, to: undefined }])
    assert.deepEqual(await setup.admin.apply({ users: { shop: { password: 'the new one' } } }), [])
    assert.equal(await setup.admin.access.hasPassword('shop', 'the old one'), false)
  })

  it('has a password that only those can check who could replace it', async () => {
    await using setup = await setUpSecured([])
    await setup.addUser('operator', 'Allow Get,Update Cluster:*')
    await setup.addUser('viewer', 'Allow Get,List Cluster:*')
    await using operator = await as(setup.namesrvAddr, 'operator')
    await using viewer = await as(setup.namesrvAddr, 'viewer')
    assert.equal(await operator.access.hasPassword('viewer', keyOf('viewer').secretKey), true)
    await assert.rejects(operator.access.hasPassword('root', 'a guess'), { responseCode: 16 })
    await assert.rejects(viewer.access.hasPassword('operator', 'a guess'), { responseCode: 16 })
    await assert.rejects(setup.admin.access.createUser('viewer', { password: 'x' }), { reason: 'exists' })
    await assert.rejects(setup.admin.access.updateUser('nobody', { password: 'x' }), { reason: 'notFound' })
  })

  it('gets what denies before what allows, and policies that mean the same are not set again', async () => {
    await using setup = await setUpSecured([])
    const policies = [
      { resource: 'Topic:*', actions: ['Sub', 'Pub', 'Sub'], sourceIps: ['10.0.0.1/32', '2001:DB8:0:0::1'] },
      { resource: 'Topic:Salaries', actions: ['Get', 'All'], decision: 'Deny' as const }
    ]
    const declaration = { users: { shop: { password: 'secret', policies } } }
    assert.deepEqual(summaryOf(await setup.admin.apply(declaration)).slice(1), [
      'create policy Topic:Salaries of user shop',
      'create policy Topic:* of user shop'
    ])
    assert.deepEqual(await setup.admin.apply(declaration), [])
  })

  it('that is the caller is changed last', async () => {
    await using setup = await setUpSecured([])
    const changes = await setup.admin.apply({ users: { root: { password: 'rotated' }, shop: { password: 'secret' } } })
    assert.deepEqual(summaryOf(changes), ['create user shop', 'update user root'])
  })

  it('that was imported is described in full, and loses a default permission that is replaced', async () => {
    using directory = new TemporaryDirectory()
    const aclFile = join(directory.path, 'plain_acl.yml')
    writeFileSync(
      aclFile,
      'accounts: [{ accessKey: legacy, secretKey: legacy-secret, defaultTopicPerm: PUB, topicPerms: [News=SUB] }]'
    )
    await using setup = await setUpSecured([], { auth: { admin: keyOf('root'), aclFile } })
    assert.deepEqual(await setup.admin.apply(await setup.admin.describe()), [])
    await setup.admin.apply({ users: { legacy: { policies: [{ resource: 'Topic:*', actions: ['Get'] }] } } })
    const { policies } = (await setup.admin.access.rules({ subject: 'legacy' }))[0]!
    assert.deepEqual(
      policies.filter(({ resource }) => resource === 'Topic:*').map(({ actions }) => actions),
      [['Get']]
    )
  })

  it('needs no right beyond its own topics to declare those', async () => {
    await using setup = await setUpSecured([])
    await setup.addUser('shop', 'Allow Get,Create Topic:Shop*')
    await using shop = await as(setup.namesrvAddr, 'shop')
    for (const queues of [1, 2]) assert.equal((await shop.apply({ topics: { ShopOrders: { queues } } })).length, 1)
    await assert.rejects(shop.apply({ topics: { Bank: null } }), { responseCode: 16, message: /^topics\.Bank: / })
  })
})

const dropping = (topic: string): Declaration[] => [
  { topics: { [topic]: { retentionMs: 3_600_000 } } },
  { quotas: { topics: { [topic]: { maxBytes: 100, whenFull: 'dropOldest' } } } }
]

describe('a change that drops messages', () => {
  it('counts as a deletion while the topic has them', async () => {
    await using server = await startServer()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.apply({ topics: { Empty: null, Orders: null } })
    await using producer = await startProducer(server)
    await producer.send({ topic: 'Orders', body: 'x'.repeat(1_000) })
    await until('it is counted', async () => (await admin.topics.storage('Orders')).messages === 1)
    assert.equal((await admin.apply({ topics: { Orders: { retentionMs: 30 * 86_400_000 } } })).length, 1)
    await assert.rejects(admin.apply({ topics: { Orders: { retentionMs: null } } }), /it drops up to 1 message$/)
    for (const declaration of dropping('Empty')) assert.equal((await admin.apply(declaration)).length, 1)
    for (const declaration of dropping('Orders'))
      await assert.rejects(admin.apply(declaration), /needs allowDeletions: it drops/)
    await assert.rejects(admin.apply(dropping('Orders')[0]!, { dryrun: true } as object), /did you mean dryRun/)
    assert.equal((await admin.topics.storage('Orders')).messages, 1)
  })
})

describe('on two brokers', () => {
  it('a topic is completed with its present settings, or kept to the brokers that are named', async () => {
    await using a = await startServer({ config: { brokerName: 'a' } })
    await using _ = await startServer({ nameServers: [a.nameServerAddress], config: { brokerName: 'b' } })
    await using admin = new Admin({ namesrvAddr: a.nameServerAddress })
    await admin.start()
    await admin.apply({ topics: { Orders: { queues: 3, retentionMs: 60_000, brokers: ['a'] } } })
    assert.deepEqual(await admin.describe(), { topics: { Orders: { queues: 3, retentionMs: 60_000, brokers: ['a'] } } })
    const changes = await admin.apply({ topics: { Orders: { perm: 4 } } })
    assert.deepEqual(
      changes.map(({ action, brokers }) => `${action} ${brokers}`),
      ['update a', 'create b']
    )
    assert.deepEqual(await admin.topics.config('Orders', 'b'), await admin.topics.config('Orders', 'a'))
    await admin.topics.update('Orders', { perm: 6 }, { brokers: ['b'] })
    assert.deepEqual(await admin.apply(await admin.describe()), [])
    await assert.rejects(admin.apply({ groups: { g: { brokers: ['c'] } } }), /groups\.g\.brokers: .* which are a, b$/)
  })
})

it('an empty topic loses queues, a static one is left alone, and dead letters keep their retention', async () => {
  await using setup = await setUpSecured([])
  const letters = { '%DLQ%billing': { queues: 1, retentionMs: 60_000 } }
  for (const queues of [8, 4]) await setup.admin.apply({ topics: { Orders: { queues }, ...letters } })
  await setup.admin.topics.putStatic('Static', 2)
  await assert.rejects(setup.admin.apply({ topics: { Static: { queues: 8 } } }), /it is a static topic/)
  assert.deepEqual((await setup.admin.describe()).topics, { Orders: { queues: 4 }, ...letters })
})

it('a topic cannot be declared for one of the replica groups that share it', async () => {
  await using cluster = await startCluster({ replicaGroups: 2 })
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  const declaration = { topics: { Orders: { retentionMs: 1_000, brokers: ['broker-a'] } } }
  await assert.rejects(admin.apply(declaration), /broker-a, broker-b share their topics and groups/)
})

it('a declaration is completed at the next master', async () => {
  await using cluster = await startCluster()
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  const groups = Object.fromEntries(Array.from({ length: 200 }, (_, index) => [`g${index}`, {}]))
  let handedOver: Promise<unknown> | undefined
  await admin.apply({ groups }, { onChange: () => void (handedOver ??= admin.replicas.handOver('broker-a')) })
  await handedOver
  assert.deepEqual(await admin.apply({ groups }), [])
})
