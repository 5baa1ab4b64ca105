import type { MessageExt } from '../../message/message-ext.js'
import { PoppedMessages } from '../pop/popped-messages.js'

/** The unfinished messages of one lite topic. */
export class HeldName extends PoppedMessages {
  readonly messages = new Set<MessageExt>()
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
