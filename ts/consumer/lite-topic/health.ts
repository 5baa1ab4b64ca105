import { withoutNamespace } from '../../client/namespace.js'
import { AbortedError, BrokerError, toError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseFastJson } from '../../route/fast-json.js'
import type { BrokerHealth } from '../../client/server-health.js'
import type { ConsumerHealth } from '../member/health.js'
import type { Link } from './link.js'
import type { Links } from './links.js'

/** The health of a running member. It has no queues; its lag is that of the whole group. */
export async function liteHealthOf(links: Links, signal: AbortSignal | undefined): Promise<ConsumerHealth> {
  const { instance, config } = links.member
  const probes = await Promise.all(links.all.map(link => probe(links, link, signal)))
  if (signal?.aborted === true) throw new AbortedError('checking the health of the consumer', signal)
  const brokers = probes.map(({ broker }) => broker)
  const isMissing = instance.routes.get(links.topic) === undefined
  return {
    healthy: brokers.length > 0 && brokers.every(({ error }) => error === undefined),
    state: 'RUNNING',
    brokers,
    missingTopics: isMissing ? [withoutNamespace(config.namespace, links.topic)] : [],
    queues: [],
    lag: probes.reduce((sum, { lag }) => sum + lag, 0),
    expiredMessages: links.member.expiredMessages,
    ...(links.member.arrivals.paused === true && { paused: true })
  }
}

async function probe(
  { member }: Links,
  link: Link,
  signal: AbortSignal | undefined
): Promise<{ broker: BrokerHealth; lag: number }> {
  const { instance, config } = member
  const address = instance.routes.masterAddress(link.brokerName) ?? link.brokerName
  try {
    const { body } = await instance.brokerApi.invoke(
      instance.requireMaster(link.brokerName),
      RequestCode.GET_LITE_GROUP_INFO,
      { group: config.consumerGroup, topK: 1 },
      instance.waitOptions(signal)
    )
    const info = parseFastJson(body, 'the lag of the group') as { totalLagCount?: unknown } | null
    return { broker: { address, reached: true, error: link.error }, lag: Number(info?.totalLagCount) }
  } catch (error) {
    // An ACL may allow consuming and refuse this request.
    const reached = error instanceof BrokerError
    return { broker: { address, reached, error: reached ? link.error : toError(error) }, lag: NaN }
  }
}
