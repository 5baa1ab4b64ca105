/** What a sender may bring along in its properties, and what a rule for one action means for the others. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { ACCESS_DENIED, allowInFile } from '../../support/background-errors.js'
import { GrpcClient, message } from '../../support/clients/grpc.js'
import { repositoryRoot } from '../../support/repository.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'

allowInFile(ACCESS_DENIED)

type Setup = Awaited<ReturnType<typeof setUpSecured>>
type Properties = Record<string, unknown>

const [SEND, SEND_BATCH, SEND_REPLY, NO_PERMISSION] = [310, 320, 325, 16]

const encode = (properties: Properties) =>
  Object.entries(properties)
    .map(([name, value]) => `${name}\u0001${value}\u0002`)
    .join('')

function send({ signed }: Setup, user: string, code: number, topic: string, properties: Properties) {
  const header = { a: 'p', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: Date.now(), h: 0 }
  if (code !== SEND_BATCH) return signed(user, code, { ...header, i: encode(properties) }, 'x')
  const text = Buffer.from(encode(properties))
  const element = Buffer.concat([Buffer.alloc(20), Buffer.from('x'), Buffer.alloc(2), text])
  element.writeInt32BE(element.length)
  element.writeInt32BE(1, 16)
  element.writeInt16BE(text.length, 21)
  return signed(user, code, { ...header, m: true }, element)
}

/** The properties in the rows of the manual's table that begin with `setter`. */
function documented(setter: string): string[] {
  const rows = readFileSync(join(repositoryRoot(), 'internals/protocol.md'), 'utf8').split('\n')
  const cells = rows.filter(row => row.startsWith(`| ${setter} `)).map(row => row.split('|')[2]!)
  return cells.flatMap(cell => [...cell.matchAll(/`(.+?)`/g)].map(([, name]) => name!))
}

describe('the properties of a send', { concurrency: true }, () => {
  const [ofBroker, ofConsumer] = [documented('The broker'), documented('A consumer')]
  const forged = Object.fromEntries([...ofBroker, ...ofConsumer, 'own'].map(name => [name, 'forged']))

  for (const [kind, code, topic, kept] of [
    ['message', SEND, 'T', []],
    ['batch', SEND_BATCH, 'T', []],
    ['reply', SEND_REPLY, 'T', []],
    ['retry', SEND, '%RETRY%g', ofConsumer],
    ['batch of dead letters', SEND_BATCH, '%DLQ%g', ofConsumer]
  ] as const) {
    it(`of a ${kind} are stored without those that its sender may not set`, async () => {
      assert.ok(ofBroker.length > 8 && ofConsumer.length > 2, 'the table was found')
      await using setup = await setUpSecured([topic])
      await send(setup, 'root', code, topic, forged)
      const { value: stored } = await setup.admin.messages.read(topic).next()
      const names = [...stored!.properties].filter(([, value]) => value === 'forged').map(([name]) => name)
      assert.deepEqual(names, [...kept, 'own'])
    })
  }

  it("name a schedule only in a super user's send, a retry or a dead letter", async () => {
    await using setup = await setUpSecured(['T', '%RETRY%g'])
    await setup.addUser('shop', 'Allow Sub Group:g', 'Allow Pub Topic:T')
    const firing = Object.fromEntries(documented('A super user,').map(name => [name, '1']))
    const sends = [
      ['shop', SEND, 'T'],
      ['shop', SEND_BATCH, 'T'],
      ['root', SEND, 'T'],
      ['shop', SEND, '%RETRY%g']
    ] as const
    for (const [user, code, topic] of sends) assert.equal((await send(setup, user, code, topic, firing)).code, 0)
    const named = []
    for (const topic of ['T', '%RETRY%g'])
      for await (const { schedule } of setup.admin.messages.read(topic)) named.push(schedule !== undefined)
    assert.deepEqual(named, [false, false, true, true])
  })

  it('name as the origin of a failed message only a topic that the sender may use', async () => {
    await using setup = await setUpSecured(['Own', 'Payments', '%DLQ%g'])
    await setup.addUser('shop', 'Allow Sub Group:g', 'Allow Sub Topic:Own', 'Allow Pub Topic:%DLQ%g')
    for (const name of ['RETRY_TOPIC', 'DLQ_ORIGIN_TOPIC']) {
      for (const [code, topic] of [
        [SEND, '%RETRY%g'],
        [SEND, '%DLQ%g'],
        [SEND_BATCH, '%DLQ%g']
      ] as const) {
        const refused = await send(setup, 'shop', code, topic, { [name]: 'Payments' })
        assert.deepEqual([refused.code, /Topic:Payments/.test(refused.remark!)], [NO_PERMISSION, true])
        assert.equal((await send(setup, 'shop', code, topic, { [name]: 'Own' })).code, 0)
      }
    }
  })
})

it("a retry from Java's orderly consumer gets the namespace that its origin lacks", async () => {
  await using setup = await setUpSecured(['shop%Orders', 'Orders', '%RETRY%shop%g'])
  await setup.addUser('shop', 'Allow Sub Group:shop%g', 'Allow Sub Topic:shop%Orders')
  assert.equal((await send(setup, 'shop', SEND, '%RETRY%shop%g', { RETRY_TOPIC: 'Orders' })).code, 0)
  const { value: stored } = await setup.admin.messages.read('%RETRY%shop%g').next()
  assert.equal(stored!.getProperty('RETRY_TOPIC'), 'shop%Orders')
})

it('denying one action denies no other', async () => {
  await using setup = await setUpSecured(['Orders'], { grpcPort: 0 })
  await setup.addUser('app', 'Allow All *', 'Deny Pub,Update,Get Topic:Orders')
  const queue = { consumerGroup: 'g', topic: 'Orders', queueId: 0 }
  await setup.admin.groups.create('g')
  assert.equal((await setup.signed('app', 15, { ...queue, commitOffset: 0 })).code, 0, 'a commit needs Sub or Update')
  assert.equal((await setup.signed('app', 14, queue)).code, 0, 'reading it needs Sub or Get')
  using client = new GrpcClient(setup.server.grpcAddress!, keyOf('app'))
  assert.equal((await client.route('Orders')).status.code, 'OK')
  assert.equal((await client.send(message('Orders', 'x'))).status.code, 'UNAUTHORIZED')
})

it('a list of topics or groups is deleted whole, or not at all', async () => {
  await using setup = await setUpSecured(['A1', 'A2', 'B'])
  const { admin, signed } = setup
  await setup.addUser('app', 'Allow Delete Topic:A*', 'Allow Delete Group:a*')
  for (const group of ['a1', 'a2', 'b']) await admin.groups.create(group)
  const remove = async (user: string, code: number, body: object) =>
    (await signed(user, code, {}, JSON.stringify(body))).code
  const left = async (code: number, pattern: RegExp) =>
    [...new Set(String((await signed('root', code, {})).body).match(pattern))].toSorted().join('')
  assert.equal(await remove('app', 5002, { topicList: ['A1', 'B'] }), NO_PERMISSION)
  assert.equal(await remove('app', 5003, { groupNameList: ['a1', 'b'] }), NO_PERMISSION)
  for (const topicList of [[], ['A1', ' '], ['A1', 'TBW102']]) {
    assert.equal(await remove('root', 5002, { topicList }), 29)
  }
  assert.equal(await left(21, /"(A\d|B)"/g), '"A1""A2""B"')
  assert.equal(await remove('app', 5002, { topicList: ['A1', 'A2', 'A1'] }), 0)
  assert.equal(await remove('app', 5003, { groupNameList: ['a1', 'a2'], cleanOffset: true }), 0)
  assert.deepEqual([await left(21, /"(A\d|B)"/g), await left(201, /"(a\d|b)"/g)], ['"B"', '"b"'])
})
