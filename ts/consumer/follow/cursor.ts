import { InvalidArgumentError } from '../../errors.js'
import { javaStringHash } from '../../message/java-hash.js'
import { MAX_TOPIC_QUEUES } from '../../route/topic-route-data.js'

/** How far a reader has come in one queue, or in a lite topic on one broker. */
export interface Position {
  /** Of the next message. */
  readonly offset: number
  /** The store time of the message before it, which shows whether offsets still mean the same; 0 if unknown. */
  readonly timeMs: number
}

const VERSION = 1
/** A position has at most 32 characters. */
const MAX_LENGTH = 32 * MAX_TOPIC_QUEUES
const QUEUES_PER_BROKER = 2 ** 20
/** A place that no queue has. See {@link Cursor.markComplete}. */
const COMPLETE = QUEUES_PER_BROKER - 1
const START: Position = { offset: 0, timeMs: 0 }

/** The key of a queue. The hash keeps cursors short, and the names of brokers out of browsers. */
export function placeOf(brokerName: string, queueId: number): number {
  return (javaStringHash(brokerName) >>> 0) * QUEUES_PER_BROKER + queueId
}

/**
 * The positions of a reader. Its text is base64url of variable-length integers: the version, `sinceMs`, three for each position, and a
 * checksum that includes the stream's name. It is not signed: a forged cursor can only choose another place in the same stream.
 */
export class Cursor {
  /** Queues without a position start at this store time; 0 for their first message. */
  sinceMs = 0
  readonly positions = new Map<number, Position>()
  readonly #seed: number
  /** Only appended to or swapped for a new array, so a snapshot is an array and a length. The last entry of a place counts. */
  #history: [number, Position][] = []

  /** @param stream identifies the topic and the lite topic */
  constructor(stream: string) {
    this.#seed = javaStringHash(stream)
  }

  /** @throws InvalidArgumentError if the text is not a cursor of this stream */
  static parse(stream: string, text: unknown): Cursor {
    const cursor = new Cursor(stream)
    const isText = typeof text === 'string' && text.length <= MAX_LENGTH
    const [, sinceMs = 0, ...rest] = isText ? numbersOf(Buffer.from(text, 'base64url')) : []
    cursor.sinceMs = sinceMs
    for (let at = 0, place = 0; at + 3 < rest.length; at += 3) {
      cursor.set((place += rest[at]!), { offset: rest[at + 1]!, timeMs: rest[at + 2]! })
    }
    // Writing it again checks everything: alphabet, version, length and checksum.
    if (cursor.now()() === text) return cursor
    // The text is not quoted, because it may come from anybody and end up in a log.
    throw new InvalidArgumentError(`from must be 'first', 'end', a Date, or the cursor of a message of ${stream}`)
  }

  /** Records that every queue has a position. One that has none later on was empty or is new. */
  markComplete(): void {
    this.set(COMPLETE, START)
  }

  /** Gives such a queue its position, so that what has expired in it counts as missed. */
  fillIn(brokerName: string, queueId: number): void {
    const place = placeOf(brokerName, queueId)
    // A broker that was not in the route may have messages from before `sinceMs`.
    const isKnown = this.sinceMs === 0 || this.positions.has(placeOf(brokerName, 0))
    if (isKnown && this.positions.has(COMPLETE) && !this.positions.has(place)) this.set(place, START)
  }

  set(place: number, position: Position): void {
    this.positions.set(place, position)
    if (this.#history.push([place, position]) > 2 * this.positions.size) this.#history = [...this.positions]
  }

  /** Returns a function that gives its present text. That takes time for each queue, and most are never read. */
  now(): () => string {
    const [history, { length }, sinceMs] = [this.#history, this.#history, this.sinceMs]
    return () => textOf(new Map(history.slice(0, length)), sinceMs, this.#seed)
  }
}

function textOf(positions: Map<number, Position>, sinceMs: number, seed: number): string {
  const bytes = [VERSION]
  write(bytes, sinceMs)
  let before = 0
  for (const [place, { offset, timeMs }] of [...positions].sort((a, b) => a[0] - b[0])) {
    if (offset === 0 && sinceMs === 0 && place !== COMPLETE) continue
    for (const number of [place - before, offset, timeMs]) write(bytes, number)
    before = place
  }
  write(bytes, bytes.reduce((sum, byte) => Math.imul(sum ^ byte, 0x01000193), seed) >>> 0)
  return Buffer.from(bytes).toString('base64url')
}

function write(bytes: number[], number: number): void {
  for (; number >= 128; number = Math.floor(number / 128)) bytes.push(128 + (number % 128))
  bytes.push(number)
}

/** None if one is too large. */
function numbersOf(bytes: Buffer): number[] {
  const numbers: number[] = []
  let [number, factor] = [0, 1]
  for (const byte of bytes) {
    number += (byte & 127) * factor
    factor *= 128
    if (!Number.isSafeInteger(number)) return []
    if (byte >= 128) continue
    numbers.push(number)
    ;[number, factor] = [0, 1]
  }
  return numbers
}
