import { asRocketMQError } from '../../errors.js'
import { waitAtMost } from '../../timers.js'
import type { ProducerContext } from './context.js'

/**
 * Sends a heartbeat to a topic's brokers before a send that makes them contact this client later: a request, or the
 * half message of a transaction. Otherwise they would learn of it only at the next periodic heartbeat
 * (`impl/producer/DefaultMQProducerImpl.java#prepareSendRequest`).
 *
 * @param maxWaitMs for the responses. One broker may hang while the others could serve the send
 * @throws RouteError when the topic cannot be found
 */
export async function registerWithBrokers(
  { instance, table }: ProducerContext,
  topic: string,
  maxWaitMs = 0
): Promise<void> {
  if (table.get(topic) === undefined) {
    await table.find(topic).catch((error: unknown) => {
      // The send waits for a route that may come back, and brokers get a heartbeat as soon as a route lists them.
      if (!asRocketMQError(error).outage) throw error
    })
  }
  await waitAtMost(maxWaitMs, instance.sendHeartbeatToAllBrokers())
}
