import type { MessageExt } from '../../message/message-ext.js'
import { PoppedMessages } from '../pop/popped-messages.js'

/** The unfinished messages of one lite topic. */
export class HeldName extends PoppedMessages {
  readonly messages = new Set<MessageExt>()
  /**
   * The inflated size of all messages that it was given. They share their memory, so it is free only after the last.
   */
  bytes = 0
  /** Whether each call has to wait until the message before is acknowledged. */
  awaitsAcks = false
  #calls = 0

  /** Returns the messages to the broker, once a running listener call has ended. */
  drop(): void {
    this.dropped = true
    if (this.#calls === 0) this.leases.release(this.messages)
  }

  override remove(messages: readonly MessageExt[]): number {
    for (const message of messages) this.messages.delete(message)
    return super.remove(messages)
  }

  override began(): void {
    this.#calls++
  }

  override ended(): void {
    this.#calls--
    if (this.dropped) this.drop()
  }
}
