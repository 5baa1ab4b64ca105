import type { AbortListener } from '../../abort-listeners.js'
import { checkedSignal, listenToAbort, stopListening } from '../../abort-listeners.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageExt } from '../../message/message-ext.js'
import { bool, readOptions } from '../../options.js'
import type { Loop, MessageStream } from './message-stream.js'
import { callersOf } from '../queues/call-stack.js'

const END: IteratorResult<MessageExt> = { done: true, value: undefined }

/** Options of `messages()`. */
export interface MessagesOptions {
  /** Ends the loop when it fires. The current message can still be finished. */
  signal?: AbortSignal | undefined
  /**
   * Acknowledges a message when the loop asks for the next one. With false, call `ack()`, in any order.
   * @default true
   */
  autoAck?: boolean | undefined
}

/** An async iterator over the messages of a stream. */
export class MessageLoop implements AsyncIterableIterator<MessageExt>, AbortListener {
  readonly #stream: MessageStream
  readonly #signal: AbortSignal | undefined
  readonly #autoAck: boolean
  readonly #loop: Loop
  #left = false
  /** Whether the shutdown has ended the loop. The shutdown waits until the loop's messages are acknowledged. */
  #outlived = false

  /** @throws InvalidArgumentError if the signal is not an AbortSignal, ConfigError if another option is unknown or invalid */
  constructor(stream: MessageStream, { signal, ...options }: MessagesOptions) {
    this.#signal = checkedSignal(signal)
    this.#stream = stream
    this.#autoAck = readOptions('messages()', { autoAck: bool(true) }, options).autoAck
    this.#loop = stream.beginLoop()
    if (this.#signal?.aborted === true) this.#leave()
    else if (this.#signal !== undefined) listenToAbort(this.#signal, this)
  }

  /** The next message; ends when the signal has fired or the consumer shuts down. */
  next(): Promise<IteratorResult<MessageExt>> {
    this.#loop.inBody = false
    if (this.#autoAck) this.#stream.acknowledgeAll(this.#loop.taken)
    const result = mustYield() ? undefined : this.#take()
    return result === undefined ? this.#wait() : Promise.resolve(result)
  }

  /** Exits the loop. Its unacknowledged messages go to the next loop or `poll()`. */
  return(): Promise<IteratorResult<MessageExt>> {
    // A Readable calls this after the end too, while its reader still works on the last message.
    if (!this.#outlived) this.#leave()
    return Promise.resolve(END)
  }

  /** The signal fired; a message in progress is acknowledged by the next call. */
  handleAbort(): void {
    this.#left = true
    this.#stream.notify()
  }

  [Symbol.asyncIterator](): this {
    const location = callersOf(this[Symbol.asyncIterator])[0]?.location
    // A Readable iterates on behalf of the application, and has no loop body.
    if (location?.startsWith('node:') === false) this.#loop.owner = location
    return this
  }

  async #wait(): Promise<IteratorResult<MessageExt>> {
    for (;;) {
      await ownTurn()
      const result = this.#take()
      if (result !== undefined) return result
      await this.#stream.changed()
    }
  }

  #take(): IteratorResult<MessageExt> | undefined {
    if (this.#left) this.#leave()
    else if (this.#stream.stopped) {
      this.#outlived = true
      this.#stream.notify()
      this.#removeAbortListener()
    } else {
      const [message] = this.#stream.next(this.#loop.taken, 1)
      this.#loop.inBody = message !== undefined
      return message === undefined ? undefined : { done: false, value: message }
    }
    return END
  }

  #leave(): void {
    this.#left = true
    this.#removeAbortListener()
    this.#stream.endLoop(this.#loop)
  }

  #removeAbortListener(): void {
    if (this.#signal !== undefined) stopListening(this.#signal, this)
  }
}
