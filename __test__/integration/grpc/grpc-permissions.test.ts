/** Every method of the gRPC port, against a list of rights that is written independently of the broker's handlers. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { GrpcClient, message } from '../../support/clients/grpc.js'
import { repositoryRoot } from '../../support/repository.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'

const target = { topic: { name: 'T' }, group: { name: 'g' } }
const CONSUME = ['Sub Topic:T', 'Sub Group:g']

type Request = (client: GrpcClient) => Promise<string>
const joining =
  (settings: object): Request =>
  async client =>
    (await client.telemetry(settings)()).status.code

/** A method, the rights that it needs, and a request if `target` is not enough. Of the actions in one right, each will do. */
const RIGHTS: readonly (readonly [string, readonly string[], Request?])[] = [
  ['SendMessage', ['Pub Topic:T'], async client => (await client.send(message('T', 'x'))).status.code],
  ['EndTransaction', ['Pub Topic:T']],
  ['RecallMessage', ['Pub Topic:T']],
  ['QueryRoute', ['Pub,Sub Topic:T']],
  ['QueryAssignment', CONSUME],
  ['ReceiveMessage', CONSUME, async client => (await client.receive('T', 'g')).code],
  ['AckMessage', CONSUME],
  ['ChangeInvisibleDuration', CONSUME],
  ['ForwardMessageToDeadLetterQueue', CONSUME],
  ['SyncLiteSubscription', CONSUME],
  ['Heartbeat', ['Sub Group:g']],
  ['Telemetry', ['Pub Topic:T'], joining({ publishing: { topics: [target.topic] } })],
  ['Telemetry', CONSUME, joining({ subscription: { group: target.group, subscriptions: [{ topic: target.topic }] } })],
  // It ends only a client of the same user.
  ['NotifyClientTermination', []]
]

it('every gRPC method needs exactly its rights', async () => {
  const table = readFileSync(join(repositoryRoot(), 'crates/broker/src/grpc/service.rs'), 'utf8')
  const served = [...table.matchAll(/\(\s*"(\w+)",\s*Class::/g)].map(([, method]) => method)
  assert.deepEqual(new Set(RIGHTS.map(([method]) => method)), new Set(served))

  await using setup = await setUpSecured(['T'], { grpcPort: 0 })
  let users = 0
  for (const [method, rights, request = (client: GrpcClient) => client.code(method, target)] of RIGHTS) {
    const isRefused = async (...rules: string[]): Promise<boolean> => {
      const user = `user${++users}`
      await setup.addUser(user, 'Allow Get Topic:Other', ...rules)
      using client = new GrpcClient(setup.server.grpcAddress!, keyOf(user))
      return (await request(client)) === 'UNAUTHORIZED'
    }
    for (const right of rights) assert.ok(await isRefused('Allow All *', `Deny ${right}`), `${method} without ${right}`)
    for (const pick of [0, -1]) {
      const least = rights.map(right => right.replace(/^\S+/, actions => `Allow ${actions.split(',').at(pick)}`))
      assert.ok(!(await isRefused(...least)), `${method} with ${least}`)
    }
  }
})

it("a gRPC send names a schedule only if it is a super user's", async () => {
  await using setup = await setUpSecured(['T'], { grpcPort: 0 })
  await setup.addUser('shop', 'Allow Pub Topic:T')
  const sent = { __SCHEDULE: 'nightly', __SCHEDULE_DUE_MS: '1', __SCHEDULE_MISSED: '2', own: 'kept' }
  for (const user of ['shop', 'root']) {
    using client = new GrpcClient(setup.server.grpcAddress!, keyOf(user))
    assert.equal((await client.send(message('T', user, {}, sent))).status.code, 'OK')
  }
  const stored = []
  for await (const { properties } of setup.admin.messages.read('T'))
    stored.push(Object.keys(sent).filter(name => properties.has(name)))
  assert.deepEqual(stored, [['own'], Object.keys(sent)])
})
