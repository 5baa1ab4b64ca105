import type { MessageQueue } from '../../message/message-queue.js'

/** A queue that a POP member receives from. All members of the group share it. */
export interface SharedQueue {
  readonly mq: MessageQueue
  /** How many of its messages this member has received and not finished. */
  readonly heldMessages: number
  /** Why the last request to its broker failed. */
  readonly error?: Error
}

/** Receives a member's messages with POP. It takes the place of the rebalance: such a member owns no queues or offsets. */
export interface Popping {
  readonly queues: readonly SharedQueue[]
  /** Where each message that it holds is from. */
  readonly checkpoints: readonly { readonly brokerName: string }[]
  /** What its pops ask for. */
  readonly invisibleTimeMs: number
  /** Whether it is a member over gRPC, and must therefore be absent from the heartbeats of remoting. */
  readonly isBehindProxy: boolean
  /** @throws NotSupportedError if a broker has no POP, BrokerError if it rejects a filter */
  start(): Promise<void>
  /** A subscribed topic does not exist yet, so a new group must not skip its first messages. */
  topicMissing(topic: string): void
  /** Asks a broker whether the group is enabled. Undefined if the group's settings may be read for that. */
  isEnabledAt(brokerName: string): Promise<boolean> | undefined
  /** Applies changes of subscriptions and routes. */
  update(): void
  /** Retries failed requests now, and continues after a suspension. */
  resume(): void
  /** Stops receiving, and hands back the messages that the application has not got yet. */
  stop(): void
  /** Waits for the acknowledgements in flight. */
  flush(): Promise<void>
  /** Hands back all unfinished messages, and waits for the requests in flight. */
  close(): Promise<void>
}
