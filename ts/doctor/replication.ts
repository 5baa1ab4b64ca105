import type { Admin } from '../admin/admin.js'
import type { ReplicaGroup } from '../admin/replicas.js'
import { RouteError } from '../errors.js'
import type { BrokerData } from '../route/topic-route-data.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { size } from '../format.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'

const LAG_WARNING_BYTES = 16 * 1024 * 1024
const CHECK_LINK =
  "check the slave's log, and that it can reach the master's replication port (by default the broker's port + 1)"

/** Whether slaves keep up, and whether a failover would succeed. */
export async function examineReplication(admin: Admin, brokers: readonly BrokerData[]): Promise<Finding[]> {
  if (brokers.length === 0) return []
  const findings = await Promise.all([
    examineLag(admin),
    examineController(admin),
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
  if (status === undefined || status.slaves.length >= slaves) return []
  return [
    warning(
      `only ${status.slaves.length} of ${slaves} slaves of broker ${brokerName} are connected to its master`,
      CHECK_LINK
    )
  ]
}

async function examineController(admin: Admin): Promise<Finding[]> {
  try {
    return (await admin.replicas.list()).flatMap(judge)
  } catch (error) {
    // Other errors mean that there is no controller, or that a name server fails, which has its own finding.
    if (!(error instanceof RouteError)) return []
    return [warning(`no failover is possible: ${error.message}`, 'start the nodes that are down')]
  }
}

function judge({ brokerName, master, replicas }: ReplicaGroup): Finding[] {
  if (master?.alive !== true) {
    const eligible = replicas.filter(({ inSync }) => inSync).map(({ address }) => address)
    return [
      fault(
        `broker ${brokerName} has no in-sync replica that could be elected`,
        `start ${eligible.join(' or ') || 'a replica'}`
      )
    ]
  }
  const missing = replicas.filter(({ alive, inSync }) => !alive || !inSync)
  if (missing.length === 0) return [ok(`all ${replicas.length} replicas of broker ${brokerName} are in sync`)]
  return missing.map(({ id, address, alive }) =>
    warning(
      `replica ${id} of broker ${brokerName} (${address}) is ${alive ? 'not in sync' : 'down'}`,
      alive ? CHECK_LINK : `start it, or if its data is gone: rocketmq-native replicas remove ${brokerName} ${id}`
    )
  )
}
