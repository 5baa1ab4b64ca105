import { InvalidArgumentError } from '../errors.js'
import { UNIQ_KEY_HEAD, encodePropertiesOf, entriesOf } from './message.js'
import type { Message } from './message.js'
import { SOME_UNIQUE_ID, UNIQUE_ID_TAIL_LENGTH, uniqueId, writeUniqueIdTail } from './message-id.js'
import { MessageConst, checkPropertiesLength, encodeProperty, isSurelyShort } from './properties.js'
import { RepeatedText, writeText } from './repeated-text.js'

/** The maximum length of the unique id, `WAIT`, and the names of tags and keys. */
const MAX_HEAD_UNITS = encodePropertiesOf(SOME_UNIQUE_ID, false, '', '', []).length

/** Looking it up on a Buffer costs as much as a short copy. */
const setBytes = Uint8Array.prototype.set

const tagsName = new RepeatedText()
const keysName = new RepeatedText()
const namespaceName = new RepeatedText()
/** By position, because the messages of a producer mostly have the same properties. */
const entryNames = Array.from({ length: 16 }, () => new RepeatedText())

/**
 * A snapshot of a message's properties, with the unique id and the namespace of one send. They are written as bytes,
 * and become a string only on demand.
 */
export class SentProperties {
  /** An upper bound on their encoded form. */
  readonly bytesAtMost: number
  readonly waitStoreMsgOK: boolean
  readonly tags: string | undefined
  readonly keys: string | undefined
  readonly #entries: readonly string[]
  readonly #idHead: string
  readonly #idCount: number
  readonly #namespace: string | undefined

  /**
   * @param idHead and `idCount`: the unique id (`uniqueIdHead`, `nextUniqueCount`)
   * @param namespace goes into the property INSTANCE_ID (`DefaultMQProducerImpl.java#sendKernelImpl`)
   * @throws InvalidArgumentError above 32767 bytes
   */
  constructor(message: Message, idHead: string, idCount: number, namespace?: string, entries = entriesOf(message)) {
    const { tags, keys } = message
    this.waitStoreMsgOK = message.waitStoreMsgOK
    this.tags = tags
    this.keys = keys
    this.#entries = entries
    this.#idHead = idHead
    this.#idCount = idCount
    this.#namespace = namespace
    let units = MAX_HEAD_UNITS + (tags?.length ?? 0) + (keys?.length ?? 0)
    for (let at = 0; at < entries.length; at++) units += entries[at]!.length + 1
    if (namespace !== undefined) units += MessageConst.INSTANCE_ID.length + namespace.length + 2
    // UTF-8 needs at most three bytes for a UTF-16 unit.
    this.bytesAtMost = 3 * units
    // The string is built only if it might be too long.
    if (!isSurelyShort(units)) checkPropertiesLength(this.toString())
  }

  /** Their encoded form. */
  toString(): string {
    const id = uniqueId(this.#idHead, this.#idCount)
    const own = encodePropertiesOf(id, this.waitStoreMsgOK, this.tags, this.keys, this.#entries)
    return this.#namespace === undefined ? own : own + encodeProperty(MessageConst.INSTANCE_ID, this.#namespace)
  }

  /** Writes them into a buffer with enough space, and returns the number of bytes. */
  writeTo(buffer: Buffer, view: DataView, start: number): number {
    const head = headOf(this.#idHead, this.waitStoreMsgOK)
    setBytes.call(buffer, head, start)
    writeUniqueIdTail(buffer, start + UNIQ_KEY_HEAD.length + this.#idHead.length, this.#idCount)
    let at = start + head.length
    if (this.tags !== undefined) at = writeValue(buffer, tagsName.write(buffer, view, at, MessageConst.TAGS), this.tags)
    if (this.keys !== undefined) at = writeValue(buffer, keysName.write(buffer, view, at, MessageConst.KEYS), this.keys)
    const entries = this.#entries
    for (let index = 0; index < entries.length; index += 2) {
      const name = entryNames[(index >> 1) % entryNames.length]!
      at = writeValue(buffer, name.write(buffer, view, at, entries[index]!), entries[index + 1]!)
    }
    if (this.#namespace !== undefined)
      at = writeValue(buffer, namespaceName.write(buffer, view, at, MessageConst.INSTANCE_ID), this.#namespace)
    return at - start
  }
}

/** @throws InvalidArgumentError if a send of this message would have more than 32767 bytes of properties */
export function checkPropertiesOf(message: Message, namespace: string | undefined): void {
  void new SentProperties(message, SOME_ID_HEAD, 0, namespace)
}

const SOME_ID_HEAD = SOME_UNIQUE_ID.slice(UNIQUE_ID_TAIL_LENGTH)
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

function writeValue(buffer: Buffer, nameEnd: number, value: string): number {
  buffer[nameEnd] = 1
  const end = writeText(buffer, nameEnd + 1, value)
  buffer[end] = 2
  return end + 1
}

/** Writes a body, and returns where it ends. @param bodyBytes its size, which shows whether text is ASCII */
export function writeBody(buffer: Buffer, start: number, body: Uint8Array | string, bodyBytes: number): number {
  if (typeof body === 'string') {
    return start + buffer.write(body, start, bodyBytes, bodyBytes === body.length ? 'latin1' : 'utf8')
  }
  if (body.length !== bodyBytes) {
    throw new InvalidArgumentError('the message body was transferred or resized before its send had ended')
  }
  setBytes.call(buffer, body, start)
  return start + bodyBytes
}
