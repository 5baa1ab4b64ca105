import { encodePropertiesHead } from './message.js'
import type { Message } from './message.js'
import { SOME_UNIQUE_ID, uniqueIdTail } from './message-id.js'
import { isSurelyShort } from './properties.js'
import { SharedHead } from './shared-head.js'

/**
 * A snapshot of a message's encoded properties, with the unique id of one send. The string is built only on demand:
 * writing them as bytes, mostly reused from the previous message, takes a third of the time.
 */
export class SentProperties {
  readonly waitStoreMsgOK: boolean
  readonly tags: string | undefined
  readonly #idHead: string
  readonly #count: number
  readonly #rest: string

  /**
   * @param idHead and `count`: the unique id (`uniqueIdHead`, `nextUniqueCount`)
   * @throws InvalidArgumentError above 32767 bytes
   */
  constructor(message: Message, idHead: string, count: number) {
    this.waitStoreMsgOK = message.waitStoreMsgOK
    this.tags = message.tags
    this.#idHead = idHead
    this.#count = count
    this.#rest = checkedPropertiesRest(message)
  }

  /** The same as {@link Message.encodeProperties}. */
  toString(): string {
    return encodePropertiesHead(this.#idHead + uniqueIdTail(this.#count), this.waitStoreMsgOK, this.tags) + this.#rest
  }

  /** An upper bound in UTF-16 units, each of which takes at most three bytes. */
  get unitsAtMost(): number {
    return propertiesUnitsAtMost(this.tags, this.#rest)
  }

  /** Writes them into a buffer with enough space, and returns the number of bytes. */
  writeTo(buffer: Buffer, at: number): number {
    return sharedHead.write(buffer, at, this, this.#idHead, this.#count, this.#rest)
  }
}

/** Shared by all instances, since each write is synchronous. */
const sharedHead = new SharedHead()

/** The maximum length of the head, excluding tags. */
const MAX_HEAD_UNITS = encodePropertiesHead(SOME_UNIQUE_ID, false, '').length

/**
 * A message's encoded properties after the head.
 *
 * @throws InvalidArgumentError when all its properties together are too long
 */
export function checkedPropertiesRest(message: Message): string {
  const rest = message.encodePropertiesRest()
  // The full string is built only if it might be too long.
  if (!isSurelyShort(propertiesUnitsAtMost(message.tags, rest))) message.encodeProperties(SOME_UNIQUE_ID)
  return rest
}

/** An upper bound, in UTF-16 units, on the properties with these tags and this rest. */
export function propertiesUnitsAtMost(tags: string | undefined, rest: string): number {
  return MAX_HEAD_UNITS + (tags === undefined ? 0 : tags.length) + rest.length
}
