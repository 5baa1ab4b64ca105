import type { BrokerData } from '../../route/topic-route-data.js'

/** The address of a broker's master, or of a slave while there is no master. */
export function addressOf({ brokerAddrs }: BrokerData): string {
  return [...brokerAddrs].sort(([a], [b]) => a - b)[0]![1]
}
