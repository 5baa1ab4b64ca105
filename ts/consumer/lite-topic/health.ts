import { withoutNamespace } from '../../client/namespace.js'
import { AbortedError, BrokerError, toError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseFastJson } from '../../route/fast-json.js'
import type { BrokerHealth } from '../../client/server-health.js'
import type { ConsumerHealth } from '../member/health.js'
import type { LiteSource } from './source.js'
import type { LiteSources } from './sources.js'

/** The health of a running member. It has no queues; its lag is that of the whole group. */
export async function liteHealthOf(sources: LiteSources, signal: AbortSignal | undefined): Promise<ConsumerHealth> {
  const { instance, config } = sources.member
  const probes = await Promise.all(sources.all.map(source => probe(sources, source, signal)))
  if (signal?.aborted === true) throw new AbortedError('checking the health of the consumer', signal)
  const brokers = probes.map(({ broker }) => broker)
  const isMissing = instance.routes.get(sources.config.topic) === undefined
  return {
    healthy: brokers.length > 0 && brokers.every(({ error }) => error === undefined),
    state: 'RUNNING',
    brokers,
    missingTopics: isMissing ? [withoutNamespace(config.namespace, sources.config.topic)] : [],
    queues: [],
    lag: probes.reduce((sum, { lag }) => sum + lag, 0),
    expiredMessages: sources.member.expiredMessages,
    ...(sources.member.arrivals.paused === true && { paused: true })
  }
}

async function probe(
  { member }: LiteSources,
  source: LiteSource,
  signal: AbortSignal | undefined
): Promise<{ broker: BrokerHealth; lag: number }> {
  const { instance, config } = member
  const address = instance.routes.masterAddress(source.brokerName) ?? source.brokerName
  try {
    const { body } = await instance.brokerApi.invoke(
      instance.requireMaster(source.brokerName),
      RequestCode.GET_LITE_GROUP_INFO,
      { group: config.consumerGroup, topK: 1 },
      instance.waitOptions(signal)
    )
    const info = parseFastJson(body, 'the lag of the group') as { totalLagCount?: unknown } | null
    return { broker: { address, reached: true, error: source.error }, lag: Number(info?.totalLagCount) }
  } catch (error) {
    // An ACL may allow consuming and refuse this request.
    const reached = error instanceof BrokerError
    return { broker: { address, reached, error: reached ? source.error : toError(error) }, lag: NaN }
  }
}
