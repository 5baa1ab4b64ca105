/** Two sets of nodes that each have their own users and quotas, as those with data from before 0.6.0 may. */
import assert from 'node:assert/strict'
import type { Admin, BrokerChoice } from '../../../ts/index.js'
import { succeeds } from '../cli.js'
import { accepts, env, superUser } from '../servers/secured-site.js'
import { type Site } from '../servers/site.js'
import { until } from '../until.js'

export async function fillFirstSet(admin: Admin, where: BrokerChoice): Promise<void> {
  for (const name of ['both', 'leaked', 'moved', 'only-first'])
    await admin.access.createUser(name, superUser(name), where)
  await admin.access.updateUser('leaked', { userStatus: 'disable' }, where)
  await admin.quotas.set({ topic: 'Orders' }, { sendMessagesPerSecond: 100 }, where)
}

export async function fillSecondSet(admin: Admin, where: BrokerChoice): Promise<void> {
  for (const name of ['both', 'leaked', 'only-second']) await admin.access.createUser(name, superUser(name), where)
  await admin.access.createUser('moved', { ...superUser('moved'), password: 'the second one' }, where)
  await admin.quotas.set({ topic: 'Orders' }, { sendMessagesPerSecond: 200 }, where)
}

/** Checks that each set has kept its own, and ends the differences in all ways that there are. */
export async function settleDifferences(first: Site, second: Site): Promise<void> {
  const { admin } = first
  const entries = async () => (await admin.cluster.differences()).map(({ entry, set }) => `${entry} ${set}`)
  const users = ['leaked', 'moved', 'only-first', 'only-second']
  await until('the second set follows the first', async () => (await entries()).length === users.length + 1)
  assert.deepEqual(await entries(), [...users.map(name => `User:${name} set2`), 'Quota:Topic:Orders set2'])
  await until('all nodes have the state', async () => (await admin.access.outdatedBrokers()).length === 0)
  const accepted = async ({ nodes }: Site): Promise<string[]> => {
    const names = new Set<string>()
    for (const { address } of nodes) {
      const verdicts = await Promise.all(['both', ...users].map(name => accepts(first, address, name)))
      names.add(['both', ...users].filter((_, at) => verdicts[at]).join())
    }
    return [...names]
  }
  const limits = async () => (await admin.quotas.list()).map(it => `${it.sendMessagesPerSecond} ${it.brokers.join()}`)
  assert.deepEqual(await accepted(first), ['both,moved,only-first'])
  assert.deepEqual(await accepted(second), ['both,leaked,only-second'])
  assert.deepEqual(await limits(), ['100 broker-a', '200 set2'])
  const flags = ['-n', first.nameServerAddress]
  assert.match((await succeeds(['doctor', ...flags], env)).stdout, /User:moved differs between broker-a and set2/)

  // Another change of a user chooses nothing, and a revocation reaches every version.
  await admin.access.allow('User:only-first', [{ resource: '*', actions: ['Pub'], decision: 'Allow' }])
  await admin.access.updateUser('leaked', { userStatus: 'disable' })
  await admin.access.deleteUser('only-second')
  assert.deepEqual(await accepted(second), ['both'])
  assert.deepEqual(await entries(), ['User:moved set2', 'User:only-first set2', 'Quota:Topic:Orders set2'])

  await succeeds(['choose', 'User:only-first', 'broker-a', ...flags], env)
  await admin.cluster.choose('User:moved', 'set2')
  await admin.cluster.choose('Quota:Topic:Orders', 'set2')
  assert.deepEqual(await entries(), [])
  assert.deepEqual([await accepted(first), await accepted(second)], [['both,only-first'], ['both,only-first']])
  assert.ok(await accepts(first, first.nodes[0]!.address, 'moved', 'the second one'))
  assert.deepEqual(await limits(), ['200 broker-a,set2'])
}
