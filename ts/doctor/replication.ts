import type { Admin } from '../admin/admin.js'
import type { ControllerStatus, Replica, ReplicaGroup } from '../admin/failover/failover-state.js'
import { RouteError } from '../errors.js'
import type { BrokerData } from '../route/topic-route-data.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { size, span } from '../format.js'
import { judgeControllers, judgeLayout } from './controllers.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'

const LAG_WARNING_BYTES = 16 * 1024 * 1024
const LAG_WARNING_SECONDS = 60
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
      ...groups.flatMap(group => [...judge(group), ...judgeHeldMaster(group), ...judgeDrains(group)]),
      ...(await Promise.all(groups.flatMap(group => examineStandbys(admin, group)))),
      ...judgeStandbyCoverage(groups),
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

function examineStandbys(admin: Admin, { brokerName, replicas }: ReplicaGroup): Promise<Finding>[] {
  const standbys = replicas.filter(({ alive, inSync, standby }) => alive && standby && !inSync)
  return standbys.map(async ({ address }) => {
    const seconds = Number((await admin.requests.runtimeOf(address, {}).catch(() => undefined))?.replicationLagSeconds)
    const what = `standby ${address} of broker ${brokerName}`
    if (Number.isNaN(seconds))
      return warning(`${what} does not report its lag`, 'check that it can be reached from here')
    const behind = `${what} is ${span(seconds * 1_000)} behind`
    return seconds < LAG_WARNING_SECONDS ? ok(behind) : warning(behind, `unless it is catching up, ${CHECK_LINK}`)
  })
}

function judgeStandbyCoverage(groups: readonly ReplicaGroup[]): Finding[] {
  const without = groups.filter(({ replicas }) => !replicas.some(({ standby, alive }) => standby === true || !alive))
  if (without.length === 0 || !groups.some(({ replicas }) => replicas.some(({ standby }) => standby))) return []
  const what = `the second site has no copy of broker ${without.map(({ brokerName }) => brokerName).join(', ')}`
  return [warning(what, 'give each set of nodes a standby with its --broker-name and --replica-groups')]
}

function judgeDrains({ brokerName, replicas }: ReplicaGroup): Finding[] {
  return replicas
    .filter(({ draining }) => draining)
    .map(({ address }) =>
      warning(
        `${address} of broker ${brokerName} is being drained`,
        `restart it, or run rocketmq-native drain --cancel ${address}`
      )
    )
}

function judgeHeldMaster({ brokerName, master, held }: ReplicaGroup): Finding[] {
  if (held !== true) return []
  const what = `the master of broker ${brokerName} stays at ${master?.address} after a hand-over, so the load is uneven`
  return [warning(what, 'unless that is intended: rocketmq-native replicas balance')]
}

function judge({ brokerName, master, replicas, noMasterCause, awaitsFirstCopy }: ReplicaGroup): Finding[] {
  const missing = replicas.filter(({ alive, inSync, standby }) => !alive || (!inSync && !standby))
  const describe = ({ id, address, alive }: Replica): Finding =>
    warning(
      `replica ${id} of broker ${brokerName} (${address}) is ${alive ? 'not in sync' : 'down'}`,
      alive ? CHECK_LINK : `start it, or if its data is gone: rocketmq-native replicas remove ${brokerName} ${id}`
    )
  if (master?.alive !== true) {
    const eligible = replicas.filter(each => each.eligible).map(({ address }) => address)
    const what = replicas.some(({ alive }) => alive)
      ? `broker ${brokerName} has no in-sync replica that could be elected`
      : `no replica of broker ${brokerName} runs, so its messages cannot be read`
    return [
      fault(what, noMasterCause ?? `start ${eligible.join(' or ') || 'a replica'}`),
      ...missing.filter(({ alive }) => !alive).map(describe)
    ]
  }
  if (awaitsFirstCopy) {
    const what = `only the master of broker ${brokerName} has its messages, until a slave has copied its log`
    return [warning(what, 'keep it running; rocketmq-native peers wait shows the progress'), ...missing.map(describe)]
  }
  const members = replicas.filter(({ inSync }) => inSync)
  if (missing.length === 0) return [ok(`all ${members.length} replicas of broker ${brokerName} are in sync`)]
  return missing.map(describe)
}
