import type { ReceivedFrom } from './message-ext.js'
import { MessageExt } from './message-ext.js'

/** Messages in order: an array, or a {@link RecordList}. */
export interface MessageList {
  readonly length: number
  /** A new array with the messages from `start` up to, but excluding, `end`. The default is all. */
  slice(start?: number, end?: number): MessageExt[]
}

/** Valid records, one after the other. */
export interface Records {
  readonly count: number
  readonly buffer: Buffer
  /** Of the same bytes. */
  readonly view: DataView
  /** Where a record begins. */
  startOf(index: number): number
}

/**
 * The records of a response. Each `slice()` makes new messages, so that a prefetched message needs no object. That
 * object would be in V8's old heap by the time of its call, and would keep its value, body and properties alive until
 * the next full collection.
 */
export class RecordList implements MessageList {
  readonly length: number
  readonly #chunks: readonly Records[]
  readonly #from: ReceivedFrom
  readonly #adapt: ((message: MessageExt) => MessageExt) | undefined

  /** @param adapt replaces each message that is made */
  constructor(chunks: readonly Records[], from: ReceivedFrom, adapt?: (message: MessageExt) => MessageExt) {
    this.length = chunks.reduce((sum, { count }) => sum + count, 0)
    this.#chunks = chunks
    this.#from = from
    this.#adapt = adapt
  }

  slice(start = 0, end = this.length): MessageExt[] {
    // An array that grows takes room for 17 items, and most calls get one.
    const messages = Array<MessageExt>(Math.max(0, Math.min(end, this.length) - start))
    let chunkIndex = 0
    let inChunk = start
    for (let index = 0; index < messages.length; index++, inChunk++) {
      while (inChunk >= this.#chunks[chunkIndex]!.count) inChunk -= this.#chunks[chunkIndex++]!.count
      const chunk = this.#chunks[chunkIndex]!
      const message = new MessageExt(chunk.buffer, chunk.startOf(inChunk), this.#from, chunk.view)
      messages[index] = this.#adapt?.(message) ?? message
    }
    return messages
  }
}
