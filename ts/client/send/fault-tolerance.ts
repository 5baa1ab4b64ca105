import type { RocketMQError } from '../../errors.js'
import { BrokerError, BusyError, ClientStateError, InvalidArgumentError } from '../../errors.js'
import type { ClientInstance } from '../client-instance.js'
import { MessageQueue } from '../../message/message-queue.js'
import { MQFaultStrategy } from '../../route/fault-strategy.js'
import type { PublishTable } from './publish-table.js'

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
