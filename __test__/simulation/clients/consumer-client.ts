import { type LitePullConsumer, type MessageQueue, MessageSelector, type PushConsumer } from '../../../ts/index.js'

/** A consumer with the program around it. */
export interface ConsumerClient {
  readonly consumer: PushConsumer | LitePullConsumer
  start(): Promise<void>
  shutdown(): Promise<void>
  /** @returns the paused queues, unless the pause covers the consumer as a whole */
  pause(): readonly MessageQueue[] | undefined
  resume(): void
  /** Of a consumer without auto-commit. */
  commit?(): Promise<void>
}

export const EXPRESSIONS = { none: '*', tag: 'wanted', sql: MessageSelector.bySql("kind = 'wanted'") }
