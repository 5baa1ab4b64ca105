import type { MessageExt } from '../../message/message-ext.js'
import { MAX_POP_MESSAGES } from '../pop/requests.js'

/** How many bytes a pop should have at most, once it is inflated. */
const TARGET_BYTES = 4 * 1024 * 1024

/** How many messages to ask for. Brokers limit only the stored bytes of a pop, and those may inflate a thousandfold. */
export class PopSize {
  /** The size to expect of a message. It starts high and halves with each response, so pops grow from one message. */
  #expectedBytes = TARGET_BYTES

  /** At least one, so that a message arrives however large it is. */
  countFor(roomBytes: number): number {
    const count = Math.floor(Math.min(roomBytes, TARGET_BYTES) / this.#expectedBytes)
    return Math.min(Math.max(count, 1), MAX_POP_MESSAGES)
  }

  received(messages: readonly MessageExt[]): void {
    this.#expectedBytes = Math.max(this.#expectedBytes / 2, ...messages.map(message => message.storeSize))
  }
}
