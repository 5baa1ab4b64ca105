import type { Admin } from '../admin/admin.js'
import type { QuotaUsage } from '../admin/cluster-state/quota-settings.js'
import { asArgument, quotaAmount, quotaSubject } from '../format.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'

/** A size or a count above this share of its limit gets a warning. */
const NEARLY_FULL = 0.9

/** Who is slowed or refused, and who is about to be. A broker that cannot be asked, or has no quotas, has no finding here. */
export async function examineQuotas(admin: Admin): Promise<Finding[]> {
  const usage = await admin.quotas.usage().catch(() => [])
  const findings = usage.flatMap(findingsOf)
  return findings.length === 0 && usage.length > 0 ? [ok('no quota slows or refuses anybody')] : findings
}

function findingsOf(usage: QuotaUsage): Finding[] {
  const { subject, quota, brokerName, used, limit, dropped, isSlowing, isRefusing, isDropping } = usage
  const who = quotaSubject(subject)
  const figures = `${quota} on broker ${brokerName}: ${quotaAmount(quota, used)} of ${quotaAmount(quota, limit)}`
  const flag = 'topic' in subject ? `topic ${asArgument(subject.topic)}` : who
  const raise = `raise it with rocketmq-native quotas set --${flag}`
  if (quota === 'maxBytes' && isRefusing) {
    const remedy = `purge it (with --include-waiting if delayed messages fill it), shorten its retention, or ${raise}`
    return [fault(`${who} is full and refuses sends, or only delayed ones if it drops its oldest (${figures})`, remedy)]
  }
  const advice = `if that is not intended, ${raise}`
  if (isRefusing) return [warning(`requests of ${who} are refused by its quota (${figures})`, advice)]
  if (isDropping) return [warning(`${who} drops its oldest messages, read or not (${figures})`, advice)]
  if (isSlowing) return [warning(`${who} is slowed by its quota (${figures})`, advice)]
  const isNearlyFull = quota.startsWith('max') && dropped === 0 && limit > 0 && used >= NEARLY_FULL * limit
  return isNearlyFull ? [warning(`${who} has used most of its quota (${figures})`, advice)] : []
}
