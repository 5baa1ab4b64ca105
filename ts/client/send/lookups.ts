import { ConnectionError, TimeoutError } from '../../errors.js'
import type { Destination } from './destination.js'
import type { Sender } from './sender.js'
import type { Wait } from './waits.js'

/** The lookup that ends a wait, if one does. Concurrent lookups of one thing share their request. */
export function lookupFor(
  wait: Wait | undefined,
  { table, instance, settings, queueTypes }: Sender,
  topic: string,
  place: Destination
): ((timeoutMs: number) => Promise<unknown>) | undefined {
  if (wait === 'route') return () => table.find(topic)
  if (wait === 'master') return () => table.useMaster(place.mq!)
  if (wait !== 'features' && wait !== 'queueType') return undefined
  const address = place.batcher.master.address!
  if (wait === 'queueType') return timeoutMs => queueTypes.find(address, topic, timeoutMs).catch(throwAsOutage)
  return timeoutMs => instance.features.learnMore(address, settings.producerGroup, timeoutMs).catch(throwAsOutage)
}

/** The lost request had no message in it. So the send was not attempted, and may wait for another connection. */
function throwAsOutage(error: unknown): never {
  const details = { cause: error, outage: true }
  if (error instanceof ConnectionError) throw new ConnectionError(error.message, error.address, details)
  if (!(error instanceof TimeoutError)) throw error
  throw new TimeoutError(error.message, error.timeoutMs, { ...details, address: error.address })
}
