import type { MessageInit } from '../index.js'

/** The fields of a message, such as `keys`, `orderingKey` or `delayMs`. The pattern gives its topic and tag. */
export interface RocketMQRecordOptions extends Omit<MessageInit, 'topic' | 'tags' | 'body'> {
  /**
   * The time limit of the call, in milliseconds.
   * @default the client's `sendMsgTimeout` for `emit()`, and its `requestTimeoutMs` for `send()`
   */
  timeoutMs?: number | undefined
}

/** Data with the options of its message. `emit()` and `send()` take it in place of the data. */
export class RocketMQRecord<Data = unknown> {
  readonly data: Data
  readonly options: RocketMQRecordOptions

  constructor(data: Data, options: RocketMQRecordOptions = {}) {
    this.data = data
    this.options = options
  }
}

/** Builds a {@link RocketMQRecord}, in the manner of NestJS's `RmqRecordBuilder`. */
export class RocketMQRecordBuilder<Data = unknown> {
  #data: Data | undefined
  #options: RocketMQRecordOptions = {}

  constructor(data?: Data) {
    this.#data = data
  }

  setData(data: Data): this {
    this.#data = data
    return this
  }

  /** Replaces the options. */
  setOptions(options: RocketMQRecordOptions): this {
    this.#options = options
    return this
  }

  build(): RocketMQRecord<Data | undefined> {
    return new RocketMQRecord(this.#data, this.#options)
  }
}
