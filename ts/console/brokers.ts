import type { Admin } from '../admin/admin.js'
import { type RuntimeInfo, brokerProblems, sendObstacle } from '../admin/servers/runtime-info.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { absenceOf } from '../doctor/absence.js'
import { MASTER_ID, byBrokerName } from '../route/topic-route-data.js'
import { orFailed } from './pages.js'
import type { BrokerRow, BrokerRuntime, Failover } from './types.js'

/** All brokers: masters, slaves, and those that are absent. */
export async function listBrokers(admin: Admin, options: AdminCallOptions): Promise<BrokerRow[]> {
  const [brokers, absent] = await Promise.all([admin.brokers.list(options), admin.brokers.absent(options)])
  const rows = brokers.flatMap(({ cluster, brokerName, brokerAddrs }) =>
    [...brokerAddrs].map(async ([brokerId, address]) => ({
      cluster,
      brokerName,
      brokerId,
      address,
      runtime: await orFailed(runtimeOf(admin, address, options))
    }))
  )
  const [lag, ...listed] = await Promise.all([admin.replicas.lag(options), ...rows])
  const stopped = absent.map(broker => {
    const { what, advice } = absenceOf(broker)
    const { cluster, brokerName } = broker
    return { cluster, brokerName, brokerId: MASTER_ID, address: '', runtime: { error: `${what}; ${advice}` } }
  })
  return [...listed.map(row => ({ ...row, lagBytes: lag.get(row.address) })), ...stopped].sort(byBrokerName)
}

/** The controllers, and the replica groups that they manage. */
export async function showFailover(admin: Admin, options: AdminCallOptions): Promise<Failover> {
  const controllers = await admin.replicas.controllers(options)
  // Without a leader the request would wait for an election.
  const hasLeader = controllers.some(({ state, hasQuorum }) => state === 'leader' && hasQuorum)
  return {
    controllers,
    groups: hasLeader
      ? await orFailed(admin.replicas.list(options))
      : { error: 'The controllers have no leader, so no master can be elected.' }
  }
}

/** The names of the fields are those of `broker/processor/AdminBrokerProcessor.java#prepareRuntimeInfo`. */
async function runtimeOf(admin: Admin, address: string, options: AdminCallOptions): Promise<BrokerRuntime> {
  const facts: RuntimeInfo = await admin.brokers.runtime(address, options)
  const obstacle = sendObstacle(facts)
  const number = (name: keyof RuntimeInfo): number => Number(facts[name] ?? 0) || 0
  return {
    version: facts.packageVersion ?? facts.brokerVersionDesc ?? '',
    bootTimestamp: number('bootTimestamp'),
    putTps: rate(facts.putTps),
    getTps: rate(facts.getTransferredTps ?? facts.getTransferedTps),
    // In spite of its name, this counter runs from the broker's start.
    putSinceStart: number('msgPutTotalTodayNow'),
    problems: [...(obstacle === undefined ? [] : [obstacle.text]), ...Object.values(brokerProblems(facts))],
    acceptsSends: facts.sendObstacle === '' && facts.brokerRole !== undefined,
    diskRatio: Math.max(0, number('commitLogDiskRatio'), number('consumeQueueDiskRatio')) || null,
    diskCapacity: facts.commitLogDirCapacity ?? '',
    earliestTimestamp: Math.max(0, number('earliestMessageTimeStamp')),
    backupTimestamp: facts.lastBackupTimestamp === undefined ? null : number('lastBackupTimestamp')
  }
}

/** The first of three space-separated rates: over ten seconds, a minute and ten minutes. */
function rate(text = ''): number {
  return Number(text.split(' ')[0]) || 0
}
