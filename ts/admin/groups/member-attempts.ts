import type { GroupMembers } from './group-members.js'

/**
 * How often a member delivers a message that keeps failing: `Infinity` if it never gives up, and undefined if the
 * group's `retryMaxTimes` decides.
 *
 * @param properties from its running info, in which this package's and Apache's Java client use the same names
 */
export function attemptsOf(
  { consumeType, messageModel }: Pick<GroupMembers, 'consumeType' | 'messageModel'>,
  properties: Readonly<Record<string, string>>
): number | undefined {
  const retries = Number(properties['maxReconsumeTimes'] ?? -1)
  const retriesLocally = properties['PROP_CONSUMEORDERLY'] === 'true' && consumeType !== 'CONSUME_POP'
  if (retriesLocally) return retries >= 0 ? retries + 1 : Infinity
  if (messageModel === 'BROADCASTING') return 1
  return retries >= 0 ? retries + 1 : undefined
}
