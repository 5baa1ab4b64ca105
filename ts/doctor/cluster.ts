import type { Admin } from '../admin/admin.js'
import { absenceOf, examineInPart } from './absence.js'
import { examineClusterState } from './cluster-state.js'
import { type Finding, unexamined } from './finding.js'
import { examineQuotas } from './quotas.js'
import { examineReplication } from './replication.js'
import { examineSchedules } from './schedules.js'
import { examineBrokers, examineNameServers } from './servers.js'

/**
 * Checks name servers, brokers, replication, the cluster's state, quotas and schedules, and reports the findings of
 * each step as it completes.
 */
export async function examineCluster(
  admin: Admin,
  report: (findings: readonly Finding[]) => void
): Promise<{ hasBrokers: boolean; isProxy: boolean }> {
  const { findings, brokers, isProxy } = await examineNameServers(admin)
  report(findings)
  // A name server that fails, or is a proxy, has its own finding.
  report((await admin.brokers.absent().catch(() => [])).map(absenceOf))
  report(await examineBrokers(admin, brokers))
  // Controllers explain why no broker is registered, too. A name server that is down has its own finding.
  if (findings.some(({ level }) => level === 'ok')) report(await examineReplication(admin, brokers))
  // Only brokers have the rest. A proxy lists none, and neither does a name server that is down.
  if (brokers.length === 0) return { hasBrokers: false, isProxy }
  report(await examineInPart(() => examineClusterState(admin)).catch(unexamined('the state of the cluster')))
  report(await examineInPart(() => examineQuotas(admin)))
  report(await examineInPart(() => examineSchedules(admin)))
  return { hasBrokers: true, isProxy }
}
