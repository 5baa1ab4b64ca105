import { ConfigError } from '../../errors.js'
import type { ConsumeServiceOptions } from '../listener/concurrent-service.js'
import { ConsumeConcurrentlyService } from '../listener/concurrent-service.js'
import type { ListenerSetup } from '../listener/kinds.js'
import { concurrentOptions } from '../listener/kinds.js'
import { EventsAndRequests, RequestService } from '../listener/request-calls.js'
import type { ConsumerKind } from '../member/group-member.js'
import type { HeldMessages } from '../queues/arrivals.js'
import type { OwnFilter } from './intake.js'
import type { PopSink, Receiver } from './receiver.js'
import { receiverOfTopics } from './topic-sources.js'

/** By push consumer. It is read at the consumer's start. */
export const ownFilterOf = new WeakMap<object, OwnFilter>()

/** A push consumer in POP mode. It requests only as many messages as it has idle workers. */
export function popKind(setup: ListenerSetup, ownFilter: OwnFilter | undefined): ConsumerKind {
  const { config, ordering, listeners } = setup
  if (ordering !== 'none') {
    throw new ConfigError("an orderly listener needs consumeMode 'PULL'; POP mode does not preserve order")
  }
  // Failed messages stay here while brokers refuse their retries.
  const maxHeld = (): number => config.consumeThreadMax * listeners.callSizes.largest + config.pullThresholdForQueue
  const reading = { ...config, schemas: listeners }
  let services: ConsumeConcurrentlyService[]
  let arrivals: ConsumeConcurrentlyService | EventsAndRequests
  let receiver: Receiver
  let isWanted: (queue: HeldMessages) => boolean
  const sink: PopSink = {
    renews: true,
    ownFilter,
    workers: {
      get batchSize() {
        return listeners.callSizes.smallest
      },
      loadOf: topic => services[0]!.loadOf(topic)
    },
    demand: () => ({
      // The next message may be for any of the services, and for any handler.
      count: Math.min(
        ...services.map(service => service.capacityFor(listeners.callSizes.smallest)),
        maxHeld() - receiver.leases.heldCount
      ),
      invisibleTimeMs: config.invisibleTimeMs,
      waitMs: Infinity
    }),
    take: (messages, queue) => arrivals.take(messages, queue),
    withdraw: isStale => services.flatMap(service => service.withdraw(isStale, isWanted))
  }
  return {
    consumeType: 'CONSUME_POP',
    orderly: false,
    reading,
    createArrivals(member) {
      isWanted = ({ messageQueue: { topic } }) =>
        member.isRunning && !member.suspended && member.subscriptions.current.has(topic)
      const options: ConsumeServiceOptions = {
        ...concurrentOptions(member, setup),
        brokerChoosesQueues: true,
        sendMessageBack: (message, delayLevel, error) => receiver.retries.sendBack(message, { delayLevel, error }),
        isLastAttempt: message => receiver.retries.isLastAttempt(message),
        onCapacity: () => receiver.wake()
      }
      const events = new ConsumeConcurrentlyService(options)
      const requests = setup.requestCalls && new RequestService(options, setup.requestCalls)
      services = requests ? [events, requests] : [events]
      return (arrivals = requests ? new EventsAndRequests(events, requests) : events)
    },
    createPopping: member => (receiver = receiverOfTopics(member, sink, reading))
  }
}
