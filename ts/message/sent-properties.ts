import { UNIQ_KEY_HEAD, encodePropertiesOf, entriesOf } from './message.js'
import type { Message } from './message.js'
import { SOME_UNIQUE_ID, UNIQUE_ID_TAIL_LENGTH, uniqueIdTail, writeUniqueIdTail } from './message-id.js'
import { MessageConst, isSurelyShort } from './properties.js'

/** The maximum length of the unique id, `WAIT`, and the names of tags and keys. */
const MAX_HEAD_UNITS = encodePropertiesOf(SOME_UNIQUE_ID, false, '', '', []).length
/** Up to this length, ASCII is copied faster by a loop than by a call into the runtime. */
const SHORT_TEXT = 40

/**
 * A snapshot of a message's properties, with the unique id of one send. They are written as bytes, and become a string only on
 * demand.
 */
export class SentProperties {
  /** An upper bound in UTF-16 units, each of which takes at most three bytes. */
  readonly unitsAtMost: number
  readonly #waitStoreMsgOK: boolean
  readonly #tags: string | undefined
  readonly #keys: string | undefined
  readonly #entries: readonly string[]
  readonly #idHead: string
  readonly #count: number

  /**
   * @param idHead and `count`: the unique id (`uniqueIdHead`, `nextUniqueCount`)
   * @throws InvalidArgumentError above 32767 bytes
   */
  constructor(message: Message, idHead: string, count: number) {
    this.#waitStoreMsgOK = message.waitStoreMsgOK
    this.#tags = message.tags
    this.#keys = message.keys
    this.#entries = entriesOf(message)
    this.#idHead = idHead
    this.#count = count
    this.unitsAtMost = checkPropertiesOf(message)
  }

  /** The same as {@link Message.encodeProperties}. */
  toString(): string {
    const uniqueId = this.#idHead + uniqueIdTail(this.#count)
    return encodePropertiesOf(uniqueId, this.#waitStoreMsgOK, this.#tags, this.#keys, this.#entries)
  }

  /** Writes them into a buffer with enough space, and returns the number of bytes. */
  writeTo(buffer: Buffer, start: number): number {
    const head = headOf(this.#idHead, this.#waitStoreMsgOK)
    buffer.set(head, start)
    writeUniqueIdTail(buffer, start + UNIQ_KEY_HEAD.length + this.#idHead.length, this.#count)
    let at = start + head.length
    if (this.#tags !== undefined) at = writeProperty(buffer, at, MessageConst.TAGS, this.#tags)
    if (this.#keys !== undefined) at = writeProperty(buffer, at, MessageConst.KEYS, this.#keys)
    const entries = this.#entries
    for (let index = 0; index < entries.length; index += 2)
      at = writeProperty(buffer, at, entries[index]!, entries[index + 1]!)
    return at - start
  }
}

/**
 * Returns an upper bound on a message's encoded properties, in UTF-16 units.
 *
 * @throws InvalidArgumentError above 32767 bytes
 */
export function checkPropertiesOf(message: Message): number {
  const { tags, keys } = message
  const entries = entriesOf(message)
  let units = MAX_HEAD_UNITS + (tags === undefined ? 0 : tags.length) + (keys === undefined ? 0 : keys.length)
  for (let at = 0; at < entries.length; at++) units += entries[at]!.length + 1
  // The string is built only if it might be too long.
  if (!isSurelyShort(units)) message.encodeProperties(SOME_UNIQUE_ID)
  return units
}

const NO_ID_TAIL = '0'.repeat(UNIQUE_ID_TAIL_LENGTH)
const last = { idHead: '', waitStoreMsgOK: true, bytes: Buffer.alloc(0) }

/** The unique id and `WAIT`, which the messages of one millisecond share except for the id's counter. */
function headOf(idHead: string, waitStoreMsgOK: boolean): Buffer {
  if (idHead !== last.idHead || waitStoreMsgOK !== last.waitStoreMsgOK) {
    last.bytes = Buffer.from(encodePropertiesOf(idHead + NO_ID_TAIL, waitStoreMsgOK, undefined, undefined, []))
    last.idHead = idHead
    last.waitStoreMsgOK = waitStoreMsgOK
  }
  return last.bytes
}

function writeProperty(buffer: Buffer, start: number, name: string, value: string): number {
  const nameEnd = writeText(buffer, start, name)
  buffer[nameEnd] = 1
  const end = writeText(buffer, nameEnd + 1, value)
  buffer[end] = 2
  return end + 1
}

/** Writes text as UTF-8, and returns where it ends. */
export function writeText(buffer: Buffer, start: number, text: string): number {
  const { length } = text
  if (length <= SHORT_TEXT) {
    let bits = 0
    for (let index = 0; index < length; index++) bits |= buffer[start + index] = text.charCodeAt(index)
    if (bits < 0x80) return start + length
  }
  return start + buffer.write(text, start, 'utf8')
}
