/** What is printed is accepted again, and a plan tells a reviewer what it does. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Declaration, PolicyDeclaration } from '../../../ts/index.js'
import { Cli } from '../../support/cli.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'

type Setup = Awaited<ReturnType<typeof setUpSecured>>

const FIRST_QUEUES = 'lite.first.queues'
const config = { brokerName: 'broker-a' }

async function apply({ namesrvAddr }: Setup, declaration: Declaration, flag: string) {
  const env = { NAMESRV_ADDR: namesrvAddr, ROCKETMQ_ACCESS_KEY: 'root', ROCKETMQ_SECRET_KEY: keyOf('root').secretKey }
  await using command = new Cli(['apply', '-', flag], env)
  command.stdin.end(JSON.stringify(declaration))
  return { code: await command.exited(), lines: command.lines, stderr: command.stderr }
}

/** The broker notes the first number of queues in an attribute. */
async function growParent({ admin }: Setup): Promise<void> {
  const attributes = { 'message.type': 'LITE', 'queue.type': 'SimpleCQ' }
  for (const queues of [2, 4]) await admin.apply({ topics: { Chats: { queues, attributes } } })
}

describe('what is read from a broker', () => {
  it("is described without the nodes' own users, and applies elsewhere", async () => {
    const nodes = JSON.stringify({ ...keyOf('nodes'), alsoAccept: keyOf('next') })
    await using first = await setUpSecured([], { config: { innerClientAuthenticationCredentials: nodes } })
    await using second = await setUpSecured([])
    await growParent(first)
    const described = await first.admin.describe()
    assert.deepEqual(described, {
      topics: {
        Chats: { queues: 4, attributes: { 'message.type': 'LITE', 'queue.type': 'SimpleCQ', [FIRST_QUEUES]: '2' } }
      },
      users: { root: { userType: 'Super' } }
    })
    await second.admin.apply(described)
    assert.deepEqual(await second.admin.describe(), described)
  })

  it('has the queue type that its topic was declared with, so a second apply changes nothing', async () => {
    await using setup = await setUpSecured([])
    const topics = { Logs: { queues: 2, attributes: { 'queue.type': 'BatchCQ' } } }
    await setup.admin.apply({ topics })
    assert.deepEqual((await setup.admin.describe()).topics, topics)
    assert.deepEqual(await setup.admin.apply({ topics }), [])
    const copiedFromMqadmin = { Logs: { queues: 2, attributes: { 'queue.type.requested': 'BatchCQ' } } }
    assert.deepEqual(await setup.admin.apply({ topics: copiedFromMqadmin }), [])
  })

  it('is described without what cannot be made again, with a warning for each', async () => {
    await using first = await setUpSecured([])
    await using second = await setUpSecured([])
    const { admin } = first
    await admin.apply({
      topics: { Jobs: {}, Chats: { attributes: { 'message.type': 'LITE' } } },
      groups: { chat: { liteParent: 'Chats' } },
      users: { shop: { password: 'secret' }, gone: { password: 'secret' } },
      quotas: { users: { gone: { maxConnections: 3 } } },
      schedules: { nightly: { cron: '0 3 * * *', message: { topic: 'Jobs', body: 'run' } } }
    })
    await admin.access.allow('User:shop', [{ resource: 'Topic:${STAGE}', actions: ['Pub'], decision: 'Deny' }])
    await admin.topics.create('Uneven', { readQueueNums: 4, writeQueueNums: 2 })
    for (const topic of ['Jobs', 'Chats']) await admin.topics.delete(topic)
    await admin.access.deleteUser('gone')

    const warnings: string[] = []
    const onWarning = (warning: string): void => void warnings.push(warning)
    const described = await admin.describe({ onWarning })
    assert.equal(warnings.length, 4)
    for (const entry of ['STAGE', 'quotas.users.gone', 'groups.chat', 'schedules.nightly'])
      assert.ok(
        warnings.some(warning => warning.includes(entry)),
        entry
      )
    await second.admin.apply({ ...described, users: { shop: { password: 'secret' } } }, { onWarning })
    assert.deepEqual(await second.admin.describe(), described)
  })

  it('makes a topic with another name', async () => {
    await using setup = await setUpSecured([], { config })
    const { topics } = setup.admin
    await topics.create('Model', { readQueueNums: 3, writeQueueNums: 3 })
    const model = await topics.config('Model', 'broker-a')
    await topics.create('Copy', model)
    assert.deepEqual(await topics.config('Copy', 'broker-a'), { ...model, topic: 'Copy' })
  })

  it('can be written back to its topic, and makes the same topic elsewhere', async () => {
    await using first = await setUpSecured([], { config })
    await using second = await setUpSecured([], { config })
    await growParent(first)
    const read = await first.admin.topics.config('Chats', 'broker-a')
    assert.equal(read.attributes[FIRST_QUEUES], '2')
    const attributes = { ...read.attributes, 'deduplication.window.ms': '600000' }
    await first.admin.topics.update('Chats', { ...read, attributes })
    assert.deepEqual(await first.admin.topics.config('Chats', 'broker-a'), { ...read, attributes })
    assert.deepEqual(await first.admin.apply({ topics: { Chats: { attributes } } }, { onWarning: assert.fail }), [])
    await second.admin.topics.create('Chats', read)
    assert.deepEqual(await second.admin.topics.config('Chats', 'broker-a'), read)
  })

  it("is refused or reported if it changes or removes one of the broker's attributes", async () => {
    await using setup = await setUpSecured([])
    await growParent(setup)
    const refusal = /the broker sets the attribute lite\.first\.queues/
    for (const value of ['3', undefined]) {
      await assert.rejects(setup.admin.topics.update('Chats', { attributes: { [FIRST_QUEUES]: value } }), refusal)
      const declaration = { topics: { Chats: { attributes: { [FIRST_QUEUES]: value ?? null } } } }
      const warnings: string[] = []
      assert.deepEqual(await setup.admin.apply(declaration, { onWarning: text => warnings.push(text) }), [])
      assert.match(warnings.join(), /^topics\.Chats\.attributes\.lite\.first\.queues: .* not applied/)
    }
  })
})

describe('a plan', () => {
  const resource = 'Topic:Orders'
  const allow = (actions: string, ...sourceIps: string[]): PolicyDeclaration => ({
    resource,
    actions: actions.split('+'),
    sourceIps
  })
  const deny = (...given: Parameters<typeof allow>): PolicyDeclaration => ({ ...allow(...given), decision: 'Deny' })

  it('shows a long value in full, and with --check exits with 1 exactly if something differs', async () => {
    await using setup = await setUpSecured([])
    const networks = ['10.10.1.0/24', '10.10.2.0/24', '10.10.3.0/24']
    const present = { policies: [allow('Pub+Sub', ...networks)] }
    await setup.admin.apply({ users: { shop: { password: 'secret', ...present } } })
    const wider = { users: { shop: { policies: [allow('Pub+Sub', ...networks, '192.168.0.0/16')] } } }
    const checked = await apply(setup, wider, '--check')
    const before = `Allow Pub+Sub from ${networks.join(' ')}`
    assert.deepEqual(checked.lines, [
      'update policy Topic:Orders of user shop',
      `  rights: ${before} -> ${before} 192.168.0.0/16`,
      '  + widens access: it allows Pub+Sub from 192.168.0.0/16'
    ])
    assert.equal(checked.code, 1)
    assert.equal((await apply(setup, wider, '--dry-run')).code, 0)
    assert.equal((await apply(setup, { users: { shop: present } }, '--check')).code, 0)
  })

  it('marks the policies that widen access, and no others', async () => {
    await using setup = await setUpSecured([])
    const gone = [{ resource, absent: true }] as const
    const cases = [
      [[allow('Pub')], [allow('Pub+Sub')], 'it allows Sub from anywhere'],
      [[allow('Pub', '10.0.0.0/16')], [allow('Pub', '10.0.0.0/8')], 'it allows Pub from 10.0.0.0/8'],
      [[allow('Pub', '10.0.0.0/8')], [allow('Pub')], 'it allows Pub from anywhere'],
      [[allow('Pub', '0.0.0.0/0')], [allow('Pub', '::1')], 'it allows Pub from ::1'],
      [[deny('Pub')], [deny('Pub', '10.0.0.1')], 'it no longer denies Pub from anywhere'],
      [[deny('All')], [deny('Pub')], 'it no longer denies actions other than Pub from anywhere'],
      [[deny('All')], gone, 'it no longer denies All from anywhere'],
      [[allow('All', '10.0.0.0/8')], [allow('Pub', '10.1.0.0/16', '10.2.0.1')], undefined],
      [[allow('Pub')], [allow('Pub'), deny('Pub', '10.0.0.1')], undefined],
      [[allow('Pub')], gone, undefined]
    ] as const
    for (const [before, after, widens] of cases) {
      await setup.admin.apply({ users: { shop: { password: 'secret', policies: before } } })
      const changes = await setup.admin.apply({ users: { shop: { policies: after } } }, { dryRun: true })
      assert.deepEqual(
        changes.map(change => change.widens),
        [widens],
        JSON.stringify(after)
      )
    }
  })

  it("marks a topic's perm that gains a bit", async () => {
    await using setup = await setUpSecured([])
    const steps = [
      [4, undefined],
      [2, 'the topic can be written'],
      [6, 'the topic can be read'],
      [4, undefined]
    ] as const
    for (const [perm, widens] of steps)
      assert.equal((await setup.admin.apply({ topics: { Orders: { perm } } }))[0]!.widens, widens)
  })

  it('marks a user that is promoted or enabled again', async () => {
    await using setup = await setUpSecured([])
    const steps = [
      [{ password: 'secret', userStatus: 'enable' }, undefined],
      [{ userStatus: 'disable' }, undefined],
      [{ userStatus: 'enable' }, 'the user is let in again'],
      [{ userType: 'Super' }, 'the user gets every permission'],
      [{ userType: 'Normal' }, undefined]
    ] as const
    for (const [shop, widens] of steps) assert.equal((await setup.admin.apply({ users: { shop } }))[0]!.widens, widens)
  })
})

describe('a variable that was not expanded', () => {
  it('is refused in a new policy, and reported but removable in a stored one', async () => {
    await using setup = await setUpSecured([])
    const resource = 'Topic:${STAGE}_Salaries'
    const declaration = { users: { shop: { policies: [{ resource, actions: ['All'], decision: 'Deny' }] } } } as const
    await setup.addUser('shop', 'Allow All Topic:*')
    const refused = await apply(setup, declaration, '--dry-run')
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /standard input:1: users\.shop\.policies\[0\]\.resource: .* does not expand/)

    await setup.admin.access.allow('User:shop', declaration.users.shop.policies)
    const kept = await apply(setup, declaration, '--check')
    assert.equal(kept.code, 0)
    assert.match(kept.stderr, /^warning: users\.shop\.policies\[0\]\.resource: /)
    const gone = { users: { shop: { policies: [{ resource, absent: true }] } } } as const
    assert.equal((await apply(setup, gone, '--allow-deletions')).lines[0], `delete policy ${resource} of user shop`)
  })

  it('is reported in any other name or text, without the text', async () => {
    await using setup = await setUpSecured([])
    const warnings: string[] = []
    const users = { shop: { password: '${SECRET}' }, 'old-${APP}': { absent: true } } as const
    await setup.admin.apply({ users }, { onWarning: warning => warnings.push(warning) })
    assert.deepEqual(
      warnings.map(warning => warning.split(':')[0]),
      ['users.shop.password', 'users.old-…']
    )
    assert.doesNotMatch(warnings.join(), /SECRET/)
  })
})
