import Long from 'long'
import { toLong } from '../message/record.js'
import { writeText } from '../message/repeated-text.js'
import { epochMs } from '../time.js'
import { int32 } from './arguments.js'
import { hostBytes, type Host } from './host.js'
import { MAX_UNIT_BYTES, PutContent } from './put-content.js'
import { PutResult } from './results.js'
import type { StoreFields } from './types.js'

const INITIAL_BYTES = 64 * 1024
/** A buffer that a large put grew beyond this is released. */
const KEEP_BYTES = 1024 * 1024
const HEAD_BYTES = 52
const MAX_HOST_BYTES = 20

/** What a caller may give for the head of a record. */
export interface HeadFields extends StoreFields {
  readonly flag?: number | undefined
}

/**
 * Appends messages to one reused buffer, so that a put crosses into Rust in one call. The layout, little endian, is
 * documented in `crates/node/src/store_put.rs`.
 */
export class PutWriter {
  /** The message that {@link write} adds. */
  readonly content = new PutContent()
  #buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES)
  #view = new DataView(this.#buffer.buffer)
  /** A cached view of the same memory, because creating a view takes longer than reading through it. */
  #numbers = new Int32Array(this.#buffer.buffer)
  #used = 0
  #waits = false

  /** The buffer; its first `used` bytes are the messages, and after the put their positions. */
  get bytes(): Buffer {
    return this.#buffer
  }

  get used(): number {
    return this.#used
  }

  /** Whether any message waits for the flush. */
  get waits(): boolean {
    return this.#waits
  }

  /** Discards what was written. */
  reset(): void {
    this.#used = 0
    this.#waits = false
    if (this.#buffer.length > KEEP_BYTES) this.#replace(INITIAL_BYTES)
  }

  /** Where the log ends after the put. */
  get end(): number {
    return this.#view.getInt32(12, true) * 0x1_0000_0000 + this.#view.getUint32(8, true)
  }

  /** The result of message `index` of the put, given its unique key. */
  result(index: number, msgId: string, host: string | Host): PutResult {
    return new PutResult(this.#numbers, 4 + index * 4, this.#view.getFloat64(0, true), msgId, host)
  }

  /**
   * Adds {@link content} for a queue of the topic with that handle.
   *
   * @throws InvalidArgumentError if a field is invalid
   */
  write(topic: number, queueId: number, head: HeadFields, nowMs: number): void {
    const { content } = this
    const { body } = content
    const start = this.#used
    let at = start + HEAD_BYTES
    const bodyBytesAtMost = typeof body === 'string' ? MAX_UNIT_BYTES * body.length : body.length
    this.#reserve(at, 2 * MAX_HOST_BYTES + content.propertyBytesAtMost + bodyBytesAtMost)
    this.#view.setUint32(start + 32, 0, true)
    if (head.bornHost !== undefined) at = this.#host(start + 32, at, 'bornHost', head.bornHost)
    if (head.storeHost !== undefined) at = this.#host(start + 33, at, 'storeHost', head.storeHost)
    const bodyAt = content.writeProperties(this.#buffer, at)
    const end = typeof body === 'string' ? writeText(this.#buffer, bodyAt, body) : this.#bytes(bodyAt, body)
    // The caller's buffer must not stay in memory.
    content.body = ''
    this.#view.setUint32(start, end - start, true)
    this.#view.setUint32(start + 44, bodyAt - at, true)
    this.#view.setUint32(start + 48, end - bodyAt, true)
    this.#fields(start, topic, queueId, head, nowMs)
    this.#waits ||= content.waits
    this.#used = end
  }

  #fields(start: number, topic: number, queueId: number, head: HeadFields, nowMs: number): void {
    const { flag, sysFlag = 0, reconsumeTimes = 0, preparedTransactionOffset, bornTimestamp } = head
    const view = this.#view
    view.setUint32(start + 4, topic, true)
    view.setInt32(start + 8, queueId, true)
    view.setInt32(start + 12, int32('flag', flag ?? 0), true)
    view.setInt32(start + 16, int32('sysFlag', sysFlag), true)
    view.setInt32(start + 20, int32('reconsumeTimes', reconsumeTimes), true)
    const prepared =
      preparedTransactionOffset === undefined
        ? Long.ZERO
        : toLong('preparedTransactionOffset', preparedTransactionOffset)
    view.setInt32(start + 24, prepared.low, true)
    view.setInt32(start + 28, prepared.high, true)
    view.setFloat64(start + 36, bornTimestamp === undefined ? nowMs : epochMs('bornTimestamp', bornTimestamp), true)
  }

  /** Each of these writes at a position, and returns the position after it. */
  #bytes(at: number, bytes: Uint8Array): number {
    this.#buffer.set(bytes, at)
    return at + bytes.length
  }

  #host(lengthAt: number, at: number, what: string, host: string): number {
    const { address, port } = hostBytes(what, host)
    this.#buffer[lengthAt] = address.length
    this.#buffer.set(address, at)
    this.#view.setInt32(at + address.length, port, true)
    return at + address.length + 4
  }

  /** Ensures capacity after position `at`. */
  #reserve(at: number, bytes: number): void {
    const needed = at + bytes
    if (needed <= this.#buffer.length) return
    let capacity = this.#buffer.length * 2
    while (capacity < needed) capacity *= 2
    const old = this.#buffer
    this.#replace(capacity)
    old.copy(this.#buffer, 0, 0, at)
  }

  #replace(capacity: number): void {
    this.#buffer = Buffer.allocUnsafeSlow(capacity)
    this.#view = new DataView(this.#buffer.buffer)
    this.#numbers = new Int32Array(this.#buffer.buffer)
  }
}
