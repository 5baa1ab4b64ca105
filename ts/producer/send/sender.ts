import type { ClientInstance } from '../../client/client-instance.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { MQFaultStrategy } from '../../route/fault-strategy.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { HookOwner, ProducerHooks } from '../hooks.js'
import type { ProducerConfig } from '../options.js'
import type { PublishTable } from '../publish-table.js'
import type { BrokerVersions } from './broker-versions.js'
import type { KeyOrder } from './key-order.js'
import type { SendLines } from './lines.js'
import type { LiteTurns } from './lite-turns.js'
import type { PendingSend } from './pending-send.js'
import type { SendTracer } from './tracer.js'
import type { WaitingSends } from './waiting.js'

/** What the sends of a producer share. */
export interface Sender {
  readonly instance: ClientInstance
  readonly config: ProducerConfig
  readonly table: PublishTable
  /** Only when `sendLatencyFaultEnable` is on. */
  readonly faults: MQFaultStrategy | undefined
  readonly versions: BrokerVersions
  readonly lines: SendLines
  readonly order: KeyOrder
  readonly turns: LiteTurns
  /** Set once the message trace has started. */
  tracer: SendTracer | undefined
  /** Sends that wait for a broker or a route to come back. */
  readonly waiting: WaitingSends
  /** The brokers that have got one-way sends. */
  readonly onewayAddresses: Set<string>
  readonly hooks: ProducerHooks
  readonly hookOwner: HookOwner
  /** Called at the end of each send. */
  sendEnded(send: PendingSend): void
}

/** Chooses among the queues of a topic; throws when it chooses none of them. */
export type ChooseQueue = (queues: readonly MessageQueue[], info: TopicPublishInfo) => MessageQueue
