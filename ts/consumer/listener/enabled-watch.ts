import { asRocketMQError } from '../../errors.js'
import { timers } from '../../timers.js'
import type { GroupMember } from '../member/group-member.js'
import { fetchGroupSettings } from '../member/retry-limits.js'
import type { CallGate } from './call-gate.js'

const CHECK_MS = 1_000
/** An ACL, a proxy or a 4.x broker refuses for good. */
const AFTER_REFUSAL_MS = 300_000

/**
 * Tells a gate on which brokers the group is disabled, until the signal fires. Refused fetches would show that too
 * late: a member whose workers are busy sends none, and a broker does not end those that it holds.
 */
export function watchEnabled(member: GroupMember, gate: CallGate, signal: AbortSignal): void {
  /** By broker: the time before which it is not asked again. */
  const nextCheckMs = new Map<string, number>()

  async function check(brokerName: string): Promise<void> {
    nextCheckMs.set(brokerName, Infinity)
    let waitMs = 0
    try {
      gate.setEnabled(brokerName, await isEnabledAt(member, brokerName))
    } catch (thrown) {
      // The fetches report an outage. After a refusal, only they decide whether the group gets messages.
      const { retryable, outage } = asRocketMQError(thrown)
      if (!retryable && !outage) {
        gate.setEnabled(brokerName, true)
        waitMs = AFTER_REFUSAL_MS
      }
    }
    nextCheckMs.set(brokerName, timers.now() + waitMs)
  }

  function tick(): void {
    // A member that keeps up has nothing to hold back, and sends no request.
    for (const brokerName of new Set([...brokersWithMessages(member), ...gate.disabledAt])) {
      if (timers.now() >= (nextCheckMs.get(brokerName) ?? 0)) void check(brokerName)
    }
  }

  const timer = timers.setInterval(tick, CHECK_MS).unref()
  signal.addEventListener('abort', () => timers.clearInterval(timer))
}

async function isEnabledAt({ instance, config, popping }: GroupMember, brokerName: string): Promise<boolean> {
  const isEnabled = popping?.isEnabledAt(brokerName)
  if (isEnabled !== undefined) return isEnabled
  const settings = await fetchGroupSettings(instance, instance.requireMaster(brokerName), config.consumerGroup)
  return settings.consumeEnable !== false
}

function brokersWithMessages({ assignment, popping }: GroupMember): string[] {
  const holding = assignment.readers.filter(({ processQueue }) => processQueue.messageCount > 0)
  return [...holding.map(({ messageQueue }) => messageQueue), ...(popping?.checkpoints ?? [])].map(
    ({ brokerName }) => brokerName
  )
}
