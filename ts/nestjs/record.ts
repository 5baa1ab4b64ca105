import { InvalidArgumentError, quoted } from '../errors.js'
import type { MessageInit } from '../index.js'
import { Fields } from '../message/fields.js'
import { checkProperties } from '../message/properties.js'
import { isRecord } from '../realm.js'

/** The fields of a message, such as `keys`, `orderingKey` or `delayMs`. The pattern gives its topic and tag. */
export interface RocketMQRecordOptions extends Omit<MessageInit, 'topic' | 'tags' | 'body'> {
  /**
   * The time limit of the call, in milliseconds.
   * @default the client's `sendMsgTimeout` for `emit()`, and its `requestTimeoutMs` for `send()`
   */
  timeoutMs?: number | undefined
}

const SET_BY_THE_CALL = ['topic', 'tags', 'body']
/**
 * The message checks the spelling of the others. It always has the last two, so it would let `headers` or `tag` pass.
 */
const FIELDS = new Fields('a record', ['timeoutMs', 'properties', 'tags'])

/**
 * Checks what the producer cannot see, because the client merges these options into a message.
 *
 * @throws InvalidArgumentError
 */
export function checkRecordOptions(options: RocketMQRecordOptions): void {
  if (!isRecord(options)) {
    throw new InvalidArgumentError(`the options of a record must be an object, not ${quoted(options)}`)
  }
  const taken = SET_BY_THE_CALL.find(name => name in options)
  if (taken !== undefined) {
    throw new InvalidArgumentError(
      `a record has no option ${taken}: the pattern gives the topic and the tag, as in 'order.created', and the ` +
        'data is the body'
    )
  }
  FIELDS.check(options)
  checkProperties(options.properties ?? {})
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
