/** A deployment or a planned stop in which nothing fails skips nothing and repeats nothing. */
import type { Deployment } from '../clients/deployment.js'
import type { World } from '../world.js'
import { Violation } from './violation.js'

/** Waits until each message has had its calls, and the brokers have nothing more for the group. */
export async function deploymentDelivers({ admin, wait }: World, deployment: Deployment): Promise<void> {
  const { sender, calls, name } = deployment
  await wait.until('delivered', 0, () => {
    const stored = sender.sent.filter(({ id, hasFailed }) => !hasFailed || calls.has(id))
    const missing = stored.find(({ id }) => (calls.get(id)?.length ?? 0) < deployment.callsDue(id))
    if (missing === undefined) return ''
    return `group ${name} lacks ${missing.kind} message ${missing.id} of ${missing.brokerName}`
  })
  // A job whose acknowledgement was lost comes again only when its lease has ended.
  await wait.until('delivered', 0, async () => {
    const { lag } = await admin.groups.lag(name)
    return lag.isZero() ? '' : `group ${name} has a lag of ${lag.toString()}`
  })
}

/** @param isExcused whether a message of this broker may have been repeated */
export function checkNoDuplicate(
  { trace }: World,
  deployment: Deployment,
  isExcused: (broker: string) => boolean
): void {
  const { sender, calls, kind, name } = deployment
  for (const { id, brokerName, kind: messageKind } of sender.sent) {
    const members = calls.get(id) ?? []
    if (members.length <= deployment.callsDue(id)) continue
    const text = `${kind} group ${name} got ${messageKind} message ${id} of ${brokerName} in ${members.join(' and ')}`
    if (!isExcused(brokerName)) throw new Violation('planned', text)
    trace.count('duplicate excused', text)
  }
}
