import { UNIQ_KEY_HEAD, encodePropertiesHead } from './message.js'
import type { Message } from './message.js'
import { UNIQUE_ID_TAIL_LENGTH, writeUniqueIdTail } from './message-id.js'

/** The initial capacity; it grows for long tags. */
const ROOM_BYTES = 512
const NO_ID_TAIL = '0'.repeat(UNIQUE_ID_TAIL_LENGTH)

/**
 * Caches the encoded head of the properties for consecutive similar messages in one millisecond, which differ only in
 * the counter of their unique ids.
 */
export class SharedHead {
  #room = Buffer.allocUnsafeSlow(ROOM_BYTES)
  /** The encoded part, valid for messages that match the fields below. */
  #bytes = this.#room.subarray(0, 0)
  #idHead = ''
  #tags: string | undefined
  #waitStoreMsgOK = true

  /**
   * Writes all properties of a message into a buffer with enough space, and returns the number of bytes.
   *
   * @param idHead and `count`: its unique id (`uniqueIdHead`, `nextUniqueCount`)
   * @param rest the properties after the head
   */
  write(
    buffer: Buffer,
    at: number,
    message: Pick<Message, 'waitStoreMsgOK' | 'tags'>,
    idHead: string,
    count: number,
    rest: string
  ): number {
    const head = this.#of(message, idHead, count)
    buffer.set(head, at)
    return rest === '' ? head.length : head.length + buffer.write(rest, at + head.length, 'utf8')
  }

  /** The next call overwrites the returned bytes. */
  #of({ waitStoreMsgOK, tags }: Pick<Message, 'waitStoreMsgOK' | 'tags'>, idHead: string, count: number): Buffer {
    if (idHead !== this.#idHead || tags !== this.#tags || waitStoreMsgOK !== this.#waitStoreMsgOK) {
      const text = encodePropertiesHead(idHead + NO_ID_TAIL, waitStoreMsgOK, tags)
      if (text.length * 3 > this.#room.length) this.#room = Buffer.allocUnsafeSlow(text.length * 3)
      this.#bytes = this.#room.subarray(0, this.#room.write(text, 0, 'utf8'))
      this.#idHead = idHead
      this.#tags = tags
      this.#waitStoreMsgOK = waitStoreMsgOK
    }
    writeUniqueIdTail(this.#bytes, UNIQ_KEY_HEAD.length + idHead.length, count)
    return this.#bytes
  }
}
