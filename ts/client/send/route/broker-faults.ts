/**
 * What a failed attempt shows about its broker.
 *
 * @packageDocumentation
 */
import {
  BrokerError,
  BusyError,
  ClientStateError,
  ConnectionError,
  InvalidArgumentError,
  type RocketMQError,
  TimeoutError,
  hasCause,
  isOverRate
} from '../../../errors.js'
import { MessageQueue } from '../../../message/message-queue.js'
import { ResponseCode } from '../../../remoting/request-code.js'
import { MQFaultStrategy } from '../../../route/fault-strategy.js'
import { timers } from '../../../timers.js'
import type { ClientInstance } from '../../client-instance.js'
import type { SendKind } from '../../server-health.js'
import type { SendContent } from '../model/content.js'
import type { SendPlan, SendSettings } from '../model/plan.js'
import type { PublishTable, Routing } from './publish-table.js'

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
/**
 * The response codes of a broker or topic that has become read-only, and of a topic that was removed from the broker.
 */
const NOT_ROUTED = new Set<number>([ResponseCode.NO_PERMISSION, ResponseCode.TOPIC_NOT_EXIST])

/** Whether a send may have failed because the broker has a new master. */
export function suggestsFailover(error: RocketMQError): boolean {
  if (error instanceof BrokerError) return NOT_WRITABLE.has(error.responseCode) && error.quota === undefined
  return error instanceof ConnectionError || error instanceof TimeoutError
}

/** Reads the route again if the failure has put it in doubt. @param address of the master, if it is known */
export function checkRoute(
  { instance, table }: Routing,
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
  routing: Routing,
  address: string,
  error: RocketMQError,
  content: SendContent,
  plan: SendPlan
): void {
  const { instance, settings } = routing
  if (!(error instanceof TimeoutError) || error.outage) return
  const { sendMsgMaxTimeoutPerRequest: limitMs } = settings
  const expectedMs = Math.min(usualTimeMs(settings), limitMs < 0 ? Infinity : limitMs)
  const tellingMs = Math.max(MIN_TELLING_MS, expectedMs * TELLING_SHARE, content.bodyBytes / SLOW_BYTES_PER_MS)
  const unansweredMs = Math.min(error.timeoutMs, timers.now() - instance.windows.of(address).respondedAtMs)
  if (unansweredMs >= tellingMs)
    void instance.sendHealth.suspect(address, sendKindOf(routing, content, plan), timers.now() - error.timeoutMs)
}

export function sendKindOf({ settings }: Routing, { topic }: SendContent, { timeoutMs }: SendPlan): SendKind {
  return { topic, timeoutMs: timeoutMs ?? settings.sendMsgTimeout }
}

function contradictsRoute(error: RocketMQError): boolean {
  return hasCause(error, 'noQueue') || (error instanceof BrokerError && NOT_ROUTED.has(error.responseCode))
}

/**
 * The fault strategy of a producer, with its detector started; undefined when `sendLatencyFaultEnable` is off. A broker
 * counts as reachable if it returns the maximum offset of any queue, as in
 * `impl/producer/DefaultMQProducerImpl.java#<init>`.
 */
export function startFaultStrategy(
  config: ConstructorParameters<typeof MQFaultStrategy>[0] & { readonly sendLatencyFaultEnable: boolean },
  instance: ClientInstance,
  table: PublishTable
): MQFaultStrategy | undefined {
  if (!config.sendLatencyFaultEnable) return undefined
  const strategy = new MQFaultStrategy(config, {
    resolve: brokerName => instance.routes.masterAddress(brokerName),
    async detect(address, timeoutMs) {
      const [topic] = table.publishTopics()
      if (topic === undefined) return false
      try {
        await instance.brokerApi.maxOffset(address, new MessageQueue(topic, '', 0), { timeoutMs })
        return true
      } catch {
        // A failed probe means that the broker is unreachable.
        return false
      }
    }
  })
  strategy.start()
  return strategy
}

/**
 * Records a failed attempt against its broker: for promises as in
 * `impl/producer/DefaultMQProducerImpl.java#sendDefaultImpl`, for callbacks as in
 * `impl/MQClientAPIImpl.java#sendMessageAsync`, where no failure makes a broker unreachable. A local limit or shutdown
 * says nothing about the broker; Java's callbacks isolate it even then.
 */
export function noteFailure(
  faults: MQFaultStrategy,
  brokerName: string,
  latencyMs: number,
  error: RocketMQError,
  hasCallback: boolean
): void {
  if (error instanceof BusyError || error instanceof ClientStateError || error instanceof InvalidArgumentError) return
  if (hasCallback) faults.updateFaultItem(brokerName, latencyMs, true, true)
  else if (error instanceof BrokerError) faults.updateFaultItem(brokerName, latencyMs, true, false)
  else faults.updateFaultItem(brokerName, latencyMs, true, !faults.detectorEnabled)
}
