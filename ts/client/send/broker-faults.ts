/** What a failed attempt shows about its broker. */
import { BrokerError, ConnectionError, type RocketMQError, TimeoutError, hasCause, isOverRate } from '../../errors.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { Sender } from './sender.js'

/** The response codes of a send to a slave, or to a master with too few replicas. */
const NOT_WRITABLE = new Set<number>([ResponseCode.SYSTEM_BUSY, ResponseCode.SERVICE_NOT_AVAILABLE])
/** Those of a broker or topic that has become read-only, and of a topic that was removed from the broker. */
const NOT_ROUTED = new Set<number>([ResponseCode.NO_PERMISSION, ResponseCode.TOPIC_NOT_EXIST])

/** Whether a send may have failed because the broker has a new master. */
export function suggestsFailover(error: RocketMQError): boolean {
  if (error instanceof BrokerError) return NOT_WRITABLE.has(error.responseCode) && error.quota === undefined
  return error instanceof ConnectionError || error instanceof TimeoutError
}

/** Reads the route again if the failure has put it in doubt. @param address of the master, if it is known */
export function checkRoute(
  { instance, table }: Sender,
  topic: string,
  address: string | undefined,
  error: RocketMQError
): void {
  if (isOverRate(error)) return
  table.distrustTemplate(topic)
  if (suggestsFailover(error) && address !== undefined) instance.masters.suspect(address)
  if (suggestsFailover(error) || contradictsRoute(error)) table.refresh(topic)
}

function contradictsRoute(error: RocketMQError): boolean {
  return hasCause(error, 'noQueue') || (error instanceof BrokerError && NOT_ROUTED.has(error.responseCode))
}
