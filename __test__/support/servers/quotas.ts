/** A secured server with two teams that may use every topic and group. */
import type { Admin, ProducerOptions, QuotaName, ServerOptions } from '../../../ts/index.js'
import { startProducer } from '../clients/clients.js'
import { keyOf, setUpSecured } from './secured-setup.js'

export async function setUpTeams(topics: readonly string[], options: ServerOptions = {}) {
  const setup = await setUpSecured(topics, { config: { brokerName: 'broker-a' }, ...options })
  for (const team of ['shop', 'bank'])
    await setup.addUser(team, 'Allow All Topic:*', 'Allow All Group:*', 'Allow Get,List Cluster:*')
  /** Each `instanceName` has its own connections. */
  const as = (user: string, instanceName = user) => ({
    namesrvAddr: setup.namesrvAddr,
    credentials: keyOf(user),
    instanceName: `${instanceName}-${setup.namesrvAddr.split(':')[1]}`
  })
  const producer = (user: string, more: Partial<ProducerOptions> = {}) =>
    startProducer(setup.server, { ...as(user), ...more })
  return { ...setup, as, producer }
}

export async function usageOf(admin: Admin, name: string, quota: QuotaName) {
  const all = await admin.quotas.usage()
  return all.find(each => Object.values(each.subject)[0] === name && each.quota === quota)!
}

/** Milliseconds. */
export async function durationOf(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now()
  await work()
  return performance.now() - began
}
