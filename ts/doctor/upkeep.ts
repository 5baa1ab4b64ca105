/** What works today, and fails later unless somebody acts. */
import { STEPS_BELOW_FLOOR } from '../admin/cluster-state/state-copies.js'
import { type RuntimeInfo, isNativeBroker } from '../admin/servers/runtime-info.js'
import { localTime, span } from '../format.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'

/** Let's Encrypt renews 30 days ahead, so a certificate with less than this has missed its renewal. */
const RENEWAL_MS = 21 * 86_400_000

/** They decide which messages are accepted, and how safely and how long they are kept. */
const SHARED_SETTINGS = [
  'autoCreateSubscriptionGroup',
  'autoCreateTopicEnable',
  'commitLogMaxBytes',
  'enablePropertyFilter',
  'fileReservedTime',
  'flushDiskType',
  'maxMessageSize',
  'messageDelayLevel',
  'minInSyncReplicas',
  'recallMessageEnable',
  'timerMaxDelaySec',
  'transactionCheckMax'
]

export function versionOf(runtime: RuntimeInfo): string {
  if (!isNativeBroker(runtime)) return runtime.brokerVersionDesc ?? 'unknown'
  return `${runtime.packageVersion ?? 'unknown'} of rocketmq-native`
}

export function certificateOf(who: string, { certificateExpiryTimestamp, certificateFile }: RuntimeInfo): Finding[] {
  const expiresMs = Number(certificateExpiryTimestamp ?? Infinity)
  const leftMs = expiresMs - Date.now()
  if (leftMs >= RENEWAL_MS) return []
  const what = `the certificate ${certificateFile} of ${who}`
  const advice = 'replace the file; the broker loads it without a restart'
  if (leftMs <= 0) return [fault(`${what} expired on ${localTime(expiresMs)}`, advice)]
  return [warning(`${what} expires in ${span(leftMs)}, on ${localTime(expiresMs)}`, advice)]
}

/** A backup that has stopped running is easily overlooked. The broker decides when one is overdue. */
export function backupOf(who: string, { lastBackupTimestamp, backupOverdueMillis }: RuntimeInfo): Finding[] {
  const beganMs = Number(lastBackupTimestamp ?? 0)
  const overdueMs = Number(backupOverdueMillis ?? 0)
  const last = beganMs > 0 ? `was last backed up ${span(Date.now() - beganMs)} ago` : 'has never been backed up'
  if (overdueMs === 0) return beganMs > 0 ? [ok(`${who} ${last}`)] : []
  return [
    warning(
      `${who} ${last}, and its backup is overdue by ${span(overdueMs)}`,
      'run "backup", and check the job that should run it; if you take backups less often, raise backupMaxAgeHours, or set it to 0'
    )
  ]
}

/** A node has its own value of a setting that was not set for the cluster, or was set on that node afterwards. */
export function unequalSettings(
  replicas: readonly { readonly address: string; readonly config: Readonly<Record<string, string>> }[]
): Finding[] {
  // Only these can become the master. A standby may keep messages longer on purpose.
  const electable = replicas.filter(
    ({ config }) => config['enableControllerMode'] === 'true' && config['asyncLearner'] !== 'true'
  )
  return [...new Set(electable.map(({ config }) => config['brokerName']))].flatMap(brokerName => {
    const own = electable.filter(({ config }) => config['brokerName'] === brokerName)
    return SHARED_SETTINGS.filter(name => new Set(own.map(({ config }) => config[name])).size > 1).map(name => {
      const values = own.map(({ address, config }) => `${config[name] ?? 'unset'} at ${address}`)
      return warning(
        `the replicas of ${brokerName} differ in ${name} (${values.join(', ')}), so a failover changes it`,
        `set ${name} for the cluster with config set; if it needs a restart, give it the same value in the broker.conf of every node`
      )
    })
  })
}

/** An upgrade that was not finished. */
export function mixedVersions(
  brokers: readonly { readonly address: string; readonly runtime: RuntimeInfo }[]
): Finding[] {
  const addresses = new Map<string, string[]>()
  for (const { address, runtime } of brokers.filter(each => isNativeBroker(each.runtime))) {
    const version = runtime.packageVersion ?? 'an earlier release'
    addresses.set(version, [...(addresses.get(version) ?? []), address])
  }
  if (addresses.size < 2) return []
  const listed = [...addresses].map(([version, at]) => `${version} at ${at.join(', ')}`).join('; ')
  const what = `the brokers run different versions of this package: ${listed}`
  const runtimes = brokers.map(({ runtime }) => runtime)
  const hasFloor = runtimes.some(({ protocolLevel }) => protocolLevel !== undefined)
  if (!hasFloor || !runtimes.some(isBelowFloor)) return [warning(what, 'finish the upgrade')]
  return [fault(what, `a release before 0.6.0 cannot run beside 0.7.0 or later: ${STEPS_BELOW_FLOOR}`)]
}

/** 0.6.0 is the first release that knows the keeper. */
function isBelowFloor(runtime: RuntimeInfo): boolean {
  return isNativeBroker(runtime) && runtime.stateKeeper === undefined
}
