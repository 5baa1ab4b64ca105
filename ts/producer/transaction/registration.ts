import { asRocketMQError } from '../../errors.js'
import { waitAtMost } from '../../timers.js'
import type { ProducerContext } from '../send/context.js'

/** Every broker keeps its open transactions in this topic, so its route lists all masters that may send a check. */
const HALF_TOPIC = 'RMQ_SYS_TRANS_HALF_TOPIC'
/** A server that hangs must not hold a start up. The registration goes on in the background. */
const MAX_WAIT_MS = 1_000

/**
 * Registers a producer with all masters, and from now on with each that appears. A broker sends its checks only to
 * connected producers, and a restarted one may send nothing for hours. Never rejects.
 *
 * @param hasTopics whether the option `topics` already names where the checks come from
 */
export async function registerWithAllMasters(context: ProducerContext, hasTopics: boolean): Promise<void> {
  await waitAtMost(MAX_WAIT_MS, register(context, hasTopics))
}

async function register({ instance, table }: ProducerContext, hasTopics: boolean): Promise<void> {
  table.extraRoutes.add(HALF_TOPIC)
  try {
    await instance.updateTopicRoute(HALF_TOPIC)
  } catch (thrown) {
    const error = asRocketMQError(thrown)
    // The periodic refresh of the routes repeats the lookup, and reports an outage that lasts.
    if (error.outage || instance.ended) return
    // A proxy or a hosted service may never allow it.
    table.extraRoutes.delete(HALF_TOPIC)
    if (!hasTopics) instance.report(error, 'finding the brokers that check transactions, without the option topics')
  }
  await instance.sendHeartbeatToAllBrokers()
}
