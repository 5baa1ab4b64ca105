/** Counts what a group has taken from a topic and not finished, which its offsets there do not show. */
import { retryTopicOf } from '../../message/topics.js'
import type { RetryCount } from '../../remoting/bodies.js'
import { RequestCode } from '../../remoting/request-code.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'

/** The retries of pulled messages that wait for the end of their back-off. */
export interface DelayedRetries {
  readonly count: number
  /**
   * False if there may be more. Apache's broker and releases up to 0.9.0 count none, and this package's broker reads at
   * most 100,000 delayed messages for a count.
   */
  readonly isComplete: boolean
}

/** Undefined if the broker cannot count them. */
export function readRetryCount(
  requests: AdminRequests,
  { address }: BrokerAt,
  group: string,
  topic: string,
  options: AdminCallOptions
): Promise<RetryCount | undefined> {
  const fields = { consumerGroup: group, topic }
  return orIfUnsupported<RetryCount | undefined>(
    requests.call(address, RequestCode.COUNT_RETRIES, { fields }, options),
    async () => undefined
  )
}

export async function readDelayedRetries(
  requests: AdminRequests,
  group: string,
  options: AdminCallOptions & { readonly topic?: string | undefined }
): Promise<DelayedRetries> {
  const { topic = retryTopicOf(group) } = options
  const brokers = await requests.mastersOfGroup(group, options)
  const counts = await Promise.all(brokers.map(broker => readRetryCount(requests, broker, group, topic, options)))
  return {
    count: counts.reduce((sum, each) => sum + (each?.delayed ?? 0), 0),
    isComplete: counts.every(each => each?.isPartial === false)
  }
}
