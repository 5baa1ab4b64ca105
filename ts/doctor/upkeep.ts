/** What works today, and fails later unless somebody acts. */
import { isNativeBroker } from '../admin/runtime-info.js'
import { localTime, span } from '../format.js'
import type { Finding } from './finding.js'
import { fault, warning } from './finding.js'

type Runtime = Readonly<Record<string, string>>

/** Let's Encrypt renews 30 days ahead, so a certificate with less than this has missed its renewal. */
const RENEWAL_MS = 21 * 86_400_000

export function versionOf(runtime: Runtime): string {
  if (!isNativeBroker(runtime)) return runtime['brokerVersionDesc'] ?? 'unknown'
  return `${runtime['packageVersion'] ?? 'unknown'} of rocketmq-native`
}

export function certificateOf(who: string, { certificateExpiryTimestamp, certificateFile }: Runtime): Finding[] {
  const expiresMs = Number(certificateExpiryTimestamp ?? Infinity)
  const leftMs = expiresMs - Date.now()
  if (leftMs >= RENEWAL_MS) return []
  const what = `the certificate ${certificateFile} of ${who}`
  const advice = 'replace the file; the broker loads it without a restart'
  if (leftMs <= 0) return [fault(`${what} expired on ${localTime(expiresMs)}`, advice)]
  return [warning(`${what} expires in ${span(leftMs)}, on ${localTime(expiresMs)}`, advice)]
}

/** An upgrade that was not finished. */
export function mixedVersions(brokers: readonly { readonly address: string; readonly runtime: Runtime }[]): Finding[] {
  const addresses = new Map<string, string[]>()
  for (const { address, runtime } of brokers.filter(each => isNativeBroker(each.runtime))) {
    const version = runtime['packageVersion'] ?? 'an earlier release'
    addresses.set(version, [...(addresses.get(version) ?? []), address])
  }
  if (addresses.size < 2) return []
  const listed = [...addresses].map(([version, at]) => `${version} at ${at.join(', ')}`).join('; ')
  return [warning(`the brokers run different versions of this package: ${listed}`, 'finish the upgrade')]
}
