/** What a failed attempt shows about its broker. */
import { BrokerError, ConnectionError, type RocketMQError, TimeoutError, hasCause, isOverRate } from '../../errors.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import type { SendKind } from '../server-health.js'
import type { SendContent } from './content.js'
import type { Sender } from './sender.js'
import type { SendPlan, SendSettings } from './types.js'

/** The default timeout. A master that needs longer for a send is in trouble, however long a producer waits. */
const MAX_USUAL_MS = 3_000
/** A shorter wait may be a pause for garbage collection. */
const MIN_TELLING_MS = 500
/** A master that needs more than this share of the usual time may be stuck. A send that has waited has less time. */
export const TELLING_SHARE = 2 / 3
/** About 1 Mbit/s, the slowest link for which timeouts allow. */
const SLOW_BYTES_PER_MS = 128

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

/** The time in which a producer expects a working master to respond to a send. */
export function usualTimeMs({ sendMsgTimeout }: SendSettings): number {
  return Math.min(MAX_USUAL_MS, sendMsgTimeout)
}

/** Finds out whether the master is stuck, if a send has timed out that had enough time, and none has had a response. */
export function checkMaster(
  sender: Sender,
  address: string,
  error: RocketMQError,
  content: SendContent,
  plan: SendPlan
): void {
  const { instance, settings } = sender
  if (!(error instanceof TimeoutError) || error.outage) return
  const { sendMsgMaxTimeoutPerRequest: limitMs } = settings
  const expectedMs = Math.min(usualTimeMs(settings), limitMs < 0 ? Infinity : limitMs)
  const tellingMs = Math.max(MIN_TELLING_MS, expectedMs * TELLING_SHARE, content.bodyBytes / SLOW_BYTES_PER_MS)
  const unansweredMs = Math.min(error.timeoutMs, timers.now() - instance.windows.of(address).respondedAtMs)
  if (unansweredMs >= tellingMs)
    void instance.sendHealth.suspect(address, kindOf(sender, content, plan), timers.now() - error.timeoutMs)
}

export function kindOf({ settings }: Sender, { topic }: SendContent, { timeoutMs }: SendPlan): SendKind {
  return { topic, timeoutMs: timeoutMs ?? settings.sendMsgTimeout }
}

function contradictsRoute(error: RocketMQError): boolean {
  return hasCause(error, 'noQueue') || (error instanceof BrokerError && NOT_ROUTED.has(error.responseCode))
}
