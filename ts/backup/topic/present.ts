/** Finds the messages of a snapshot that the target has already, as originals or from an earlier restore. */
import type { MessageExt } from '../../message/message-ext.js'

/** Their table takes 48 MB. */
const MAX_MESSAGES = 4_800_000
const SLOTS_PER_MESSAGE = 1.25
const EMPTY = 0
const TAKEN = 2

/** Reads the messages of the snapshot, in the same order each time. */
type ReadSource = () => AsyncIterable<readonly MessageExt[]>

/**
 * A message is known by its id, born time and body, which a restore keeps. Each message of the target stands for one of
 * the snapshot, because a topic may have had a message twice.
 */
export class PresentMessages {
  readonly #table: Fingerprints
  /** One bit for each message of the snapshot, set if an earlier filling of the table had it. */
  #bits = new Uint8Array(0)

  /** @param expected how many messages the target has at most */
  constructor(
    expected: number,
    private readonly readSource: ReadSource,
    maxMessages = MAX_MESSAGES
  ) {
    this.#table = new Fingerprints(Math.min(expected + 1, maxMessages))
  }

  /** Reads the target. Each time that the table is full, it is compared with the snapshot and emptied. */
  async load(target: AsyncIterable<MessageExt>): Promise<void> {
    for await (const message of target) {
      if (this.#table.isFull) await this.#emptyTable()
      this.#table.add(message)
    }
  }

  /** Whether the target has the message with this number in the snapshot. Call it once for each. */
  take(number: number, message: MessageExt): boolean {
    const byte = this.#bits[Math.floor(number / 8)] ?? 0
    return (byte & bitOf(number)) !== 0 || this.#table.take(message)
  }

  async #emptyTable(): Promise<void> {
    let number = 0
    for await (const messages of this.readSource()) {
      for (const message of messages) {
        if (this.take(number, message)) this.#mark(number)
        number++
      }
    }
    this.#table.clear()
  }

  #mark(number: number): void {
    const index = Math.floor(number / 8)
    if (index >= this.#bits.length) {
      const grown = new Uint8Array(2 * index + 1)
      grown.set(this.#bits)
      this.#bits = grown
    }
    this.#bits[index]! |= bitOf(number)
  }
}

function bitOf(number: number): number {
  return 1 << (number % 8)
}

/**
 * A hash table with linear probing. One hash chooses the slot and two others are stored, so a mix-up needs 63 equal
 * bits.
 */
class Fingerprints {
  readonly #words: Int32Array
  readonly #slots: number
  #count = 0
  /** Of the message that was hashed last. */
  #slot = 0
  #first = 0
  #second = 0

  constructor(private readonly capacity: number) {
    this.#slots = Math.ceil(capacity * SLOTS_PER_MESSAGE) + 1
    this.#words = new Int32Array(2 * this.#slots)
  }

  get isFull(): boolean {
    return this.#count === this.capacity
  }

  add(message: MessageExt): void {
    this.#hash(message)
    let slot = this.#slot
    while (this.#words[2 * slot] !== EMPTY) slot = (slot + 1) % this.#slots
    this.#words[2 * slot] = this.#first
    this.#words[2 * slot + 1] = this.#second
    this.#count++
  }

  /** Removes one entry of the message. Returns whether there was one. */
  take(message: MessageExt): boolean {
    if (this.#count === 0) return false
    this.#hash(message)
    for (let slot = this.#slot; this.#words[2 * slot] !== EMPTY; slot = (slot + 1) % this.#slots) {
      if (this.#words[2 * slot] !== this.#first || this.#words[2 * slot + 1] !== this.#second) continue
      this.#words[2 * slot] = TAKEN
      return true
    }
    return false
  }

  clear(): void {
    this.#words.fill(EMPTY)
    this.#count = 0
  }

  #hash({ msgId, bornTimestamp, bodyCRC }: MessageExt): void {
    this.#slot = 0x1b873593
    this.#first = 0x2545f491
    this.#second = 0x68e31da4
    for (let at = 0; at < msgId.length; at++) this.#mix(msgId.charCodeAt(at))
    this.#mix(bornTimestamp | 0)
    this.#mix(bodyCRC)
    this.#mix(msgId.length)
    this.#slot = (this.#slot >>> 0) % this.#slots
    // An odd word is neither of the two marks.
    this.#first |= 1
  }

  #mix(word: number): void {
    this.#slot = scramble(this.#slot ^ word, 0x85ebca6b)
    this.#first = scramble(this.#first ^ word, 0xc2b2ae35)
    this.#second = scramble(this.#second ^ word, 0x9e3779b1)
  }
}

function scramble(word: number, oddFactor: number): number {
  const product = Math.imul(word ^ (word >>> 16), oddFactor)
  return product ^ (product >>> 13)
}
