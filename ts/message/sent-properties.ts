import { UNIQ_KEY_HEAD, encodePropertiesOf, entriesOf } from './message.js'
import type { Message } from './message.js'
import { SOME_UNIQUE_ID, UNIQUE_ID_TAIL_LENGTH, uniqueId, writeUniqueIdTail } from './message-id.js'
import { MessageConst, isPlainText, isSurelyShort } from './properties.js'

/** The maximum length of the unique id, `WAIT`, and the names of tags and keys. */
const MAX_HEAD_UNITS = encodePropertiesOf(SOME_UNIQUE_ID, false, '', '', []).length
/** Up to this length, ASCII is copied faster by a loop than by a call into the runtime. */
const SHORT_TEXT = 40

/** Far below the limit of a message's properties. */
const PROPERTY_BUFFER_BYTES = 4 * 1024

/** The properties of one send. `toString()` returns their encoded form. */
export interface PropertySource {
  /** An upper bound on their encoded form. */
  readonly bytesAtMost: number
  /** Writes them into a buffer with enough space, and returns the number of bytes. */
  writeTo(buffer: Buffer, start: number): number
  toString(): string
}

/**
 * A snapshot of a message's properties, with the unique id of one send. They are written as bytes, and become a string only on
 * demand.
 */
export class SentProperties implements PropertySource {
  readonly bytesAtMost: number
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
    // UTF-8 needs at most three bytes for a UTF-16 unit.
    this.bytesAtMost = 3 * checkPropertiesOf(message)
  }

  /** The same as {@link Message.encodeProperties}. */
  toString(): string {
    const id = uniqueId(this.#idHead, this.#count)
    return encodePropertiesOf(id, this.#waitStoreMsgOK, this.#tags, this.#keys, this.#entries)
  }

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

/** Reused memory in which the properties of a send are checked and encoded in one pass. */
export class PropertyBuffer implements PropertySource {
  /** Here it is exact. */
  bytesAtMost = 0
  readonly #bytes = Buffer.allocUnsafeSlow(PROPERTY_BUFFER_BYTES)
  /** Its first bytes, by their number. A new view for each send would cost more than the copy. */
  readonly #views = Array.from<Uint8Array | undefined>({ length: PROPERTY_BUFFER_BYTES + 1 })
  #idHead = ''
  #headBytes = 0

  /** Starts again with this unique id, and `WAIT=true`. */
  begin(idHead: string, count: number): void {
    if (idHead !== this.#idHead) {
      const head = headOf(idHead, true)
      this.#bytes.set(head)
      this.#idHead = idHead
      this.#headBytes = head.length
    }
    writeUniqueIdTail(this.#bytes, UNIQ_KEY_HEAD.length + idHead.length, count)
    this.bytesAtMost = this.#headBytes
  }

  /** Returns false if the value is not plainly valid, or there may be no room. The name must be valid. */
  add(name: string, value: unknown): boolean {
    const bytes = this.#bytes
    if (typeof value !== 'string' || this.bytesAtMost + 3 * (name.length + value.length) + 2 > bytes.length)
      return false
    const nameEnd = writeText(bytes, this.bytesAtMost, name)
    const end = writePlainText(bytes, nameEnd + 1, value)
    if (end < 0) return false
    bytes[nameEnd] = 1
    bytes[end] = 2
    this.bytesAtMost = end + 1
    return true
  }

  writeTo(buffer: Buffer, start: number): number {
    const length = this.bytesAtMost
    buffer.set((this.#views[length] ??= this.#bytes.subarray(0, length)), start)
    return length
  }

  toString(): string {
    return this.#bytes.toString('utf8', 0, this.bytesAtMost)
  }
}

/** Writes text that begins with no space and has no control character. Returns where it ends, or −1 for other text. */
function writePlainText(buffer: Buffer, start: number, text: string): number {
  const { length } = text
  for (let index = 0; index < length; index++) {
    const code = text.charCodeAt(index)
    if (code < 0x20 || code >= 0x80) return isPlainText(text) ? start + buffer.write(text, start, 'utf8') : -1
    buffer[start + index] = code
  }
  return length === 0 || buffer[start] === 0x20 ? -1 : start + length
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
