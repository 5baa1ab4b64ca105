import type { Admin } from '../admin/admin.js'
import type { ControllerStatus, Replica, ReplicaGroup } from '../admin/failover-state.js'
import { RouteError } from '../errors.js'
import type { BrokerData } from '../route/topic-route-data.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { size } from '../format.js'
import { judgeControllers, judgeLayout } from './controllers.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'

const LAG_WARNING_BYTES = 16 * 1024 * 1024
const CHECK_LINK =
  "check the slave's log, and that it can reach the master's replication port (by default the broker's port + 1)"

/** Whether slaves keep up, and whether a failover would succeed. */
export async function examineReplication(admin: Admin, brokers: readonly BrokerData[]): Promise<Finding[]> {
  const controllers = admin.replicas.controllers()
  const findings = await Promise.all([
    examineLag(admin),
    controllers.then(judgeControllers),
    examineGroups(admin, brokers, controllers),
    ...brokers.map(broker => examineLinks(admin, broker))
  ])
  return findings.flat()
}

async function examineLag(admin: Admin): Promise<Finding[]> {
  // Servers that do not respond have findings of their own.
  const lags = await admin.replicas.lag().catch(() => [])
  return [...lags].map(([address, bytes]) => {
    const what = `slave ${address} is ${size(bytes)} behind its master`
    return bytes < LAG_WARNING_BYTES ? ok(what) : warning(what, `unless it is catching up, ${CHECK_LINK}`)
  })
}

async function examineLinks(admin: Admin, { brokerName, brokerAddrs }: BrokerData): Promise<Finding[]> {
  const [master, slaves] = [brokerAddrs.get(MASTER_ID), brokerAddrs.size - 1]
  if (master === undefined || slaves === 0) return []
  const status = await admin.brokers.haStatus(master).catch(() => undefined)
  if (status === undefined) return []
  const slow = status.slaves
    .filter(slave => slave.slow)
    .map(({ addr }) =>
      warning(
        `the slave of broker ${brokerName} that connects from ${addr.replace(/^\//, '')} is much slower than the others, and is left behind`,
        'check its disk and network; it rejoins the in-sync set by itself'
      )
    )
  if (status.slaves.length >= slaves) return slow
  return [
    ...slow,
    warning(
      `only ${status.slaves.length} of ${slaves} slaves of broker ${brokerName} are connected to its master`,
      CHECK_LINK
    )
  ]
}

async function examineGroups(
  admin: Admin,
  brokers: readonly BrokerData[],
  controllers: Promise<ControllerStatus[]>
): Promise<Finding[]> {
  try {
    const groups = await admin.replicas.list()
    return [
      ...groups.flatMap(group => [...judge(group), ...judgePlacement(group)]),
      ...judgeLayout(await controllers, groups)
    ]
  } catch (error) {
    // Other errors mean that there is no controller, or that a name server fails, which has its own finding.
    if (!(error instanceof RouteError)) return []
    const advice = 'start the nodes that are down'
    return brokers.some(({ brokerAddrs }) => brokerAddrs.has(MASTER_ID))
      ? [warning(`no failover is possible: ${error.message}`, advice)]
      : [fault(`sends fail, and no master can be elected: ${error.message}`, advice)]
  }
}

function judgePlacement({ brokerName, master, held }: ReplicaGroup): Finding[] {
  if (held !== true) return []
  const what = `the master of broker ${brokerName} stays at ${master?.address} after a hand-over, so the load is uneven`
  return [warning(what, 'unless that is intended: rocketmq-native replicas balance')]
}

function judge({ brokerName, master, replicas, noMasterCause, awaitsFirstCopy }: ReplicaGroup): Finding[] {
  const missing = replicas.filter(({ alive, inSync }) => !alive || !inSync)
  const describe = ({ id, address, alive }: Replica): Finding =>
    warning(
      `replica ${id} of broker ${brokerName} (${address}) is ${alive ? 'not in sync' : 'down'}`,
      alive ? CHECK_LINK : `start it, or if its data is gone: rocketmq-native replicas remove ${brokerName} ${id}`
    )
  if (master?.alive !== true) {
    const eligible = replicas.filter(each => each.eligible).map(({ address }) => address)
    return [
      fault(
        `broker ${brokerName} has no in-sync replica that could be elected`,
        noMasterCause ?? `start ${eligible.join(' or ') || 'a replica'}`
      ),
      ...missing.filter(({ alive }) => !alive).map(describe)
    ]
  }
  if (awaitsFirstCopy) {
    const what = `only the master of broker ${brokerName} has its messages, until a slave has copied its log`
    return [warning(what, 'keep it running; rocketmq-native peers wait shows the progress'), ...missing.map(describe)]
  }
  if (missing.length === 0) return [ok(`all ${replicas.length} replicas of broker ${brokerName} are in sync`)]
  return missing.map(describe)
}
