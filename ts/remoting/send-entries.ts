/**
 * The form in which a send is written once. Our broker reads it as it is, and for others the addon makes Apache's request
 * of it. `crates/codec/src/message/sends.rs` has the layout.
 *
 * @packageDocumentation
 */
import type { BatchEncoder } from '../message/batch.js'
import { RepeatedText } from '../message/repeated-text.js'
import { writeBody } from '../message/sent-properties.js'
import type { SendFields } from './types.js'

const FIXED_BYTES = 34
const KIND_BATCH = 1
const KIND_ONCE = 2
/** Only the addon sees this one. */
const KIND_COMPRESS = 4
const TWO_TO_32 = 2 ** 32

const topicText = new RepeatedText()

/** Memory that entries are written to. */
export class EntryBuffer {
  readonly bytes: Buffer
  readonly #view: DataView

  constructor(capacity: number) {
    this.bytes = Buffer.allocUnsafeSlow(capacity)
    this.#view = new DataView(this.bytes.buffer)
  }

  /** Writes an entry, for which {@link entryBytesAtMost} must be free. Returns where it ends. */
  write(start: number, topic: string, queueId: number, fields: SendFields, series: number): number {
    const { bytes } = this
    const { bodyBytes, properties, bornTimestampMs } = fields
    const view = this.#view
    view.setInt32(start + 4, queueId)
    view.setInt32(start + 8, fields.sysFlag)
    view.setInt32(start + 12, fields.flag)
    view.setInt32(start + 16, series)
    view.setInt32(start + 20, Math.floor(bornTimestampMs / TWO_TO_32))
    view.setUint32(start + 24, bornTimestampMs)
    view.setUint32(start + 28, bodyBytes)
    bytes[start + 32] =
      (fields.batch ? KIND_BATCH : 0) |
      (fields.deduplicationIds === undefined ? 0 : KIND_ONCE) |
      (fields.compress ? KIND_COMPRESS : 0)
    const bodyStart = topicText.write(bytes, view, start + FIXED_BYTES, topic)
    bytes[start + 33] = bodyStart - start - FIXED_BYTES
    let end = writeBody(bytes, bodyStart, fields.body, bodyBytes)
    end += typeof properties === 'string' ? bytes.write(properties, end, 'utf8') : properties.writeTo(bytes, view, end)
    view.setUint32(start, end - start)
    return end
  }

  /** The size of the entry that begins at `start`. */
  entryBytes(start: number): number {
    return this.#view.getUint32(start)
  }

  /** The bytes of its body and its properties. */
  payloadBytes(start: number): number {
    return this.entryBytes(start) - FIXED_BYTES - this.bytes[start + 33]!
  }

  /** Appends the message of an entry to a list in Apache's form, with further encoded properties. */
  appendTo(list: BatchEncoder, start: number, addedProperties: Uint8Array): void {
    const view = this.#view
    const payload = new Uint8Array(view.buffer, start + FIXED_BYTES + this.bytes[start + 33]!, this.payloadBytes(start))
    list.appendEncoded(view.getInt32(start + 12), payload, view.getUint32(start + 28), addedProperties)
  }

  /** Copies the entry that begins at `start`, and returns its size. */
  copyTo(target: Buffer, at: number, start: number): number {
    return this.bytes.copy(target, at, start, start + this.entryBytes(start))
  }
}

/** UTF-8 needs at most three bytes for a UTF-16 unit. A topic is ASCII, and its last word may take three bytes more. */
export function entryBytesAtMost(topic: string, { bodyBytes, properties }: SendFields): number {
  const propertiesBytes = typeof properties === 'string' ? 3 * properties.length : properties.bytesAtMost
  return FIXED_BYTES + topic.length + 3 + bodyBytes + propertiesBytes
}

/** An entry as it was written. */
export interface Entry {
  readonly topic: string
  readonly queueId: number
  readonly sysFlag: number
  readonly flag: number
  readonly series: number | undefined
  readonly bornTimestampMs: number
  readonly batch: boolean
  readonly once: boolean
  readonly compress: boolean
  /** A copy. */
  readonly body: Buffer
  readonly properties: string
}

/** Reads the entry that begins at `start`. */
export function readEntry(entries: Buffer, start: number): Entry {
  const bodyStart = start + FIXED_BYTES + entries[start + 33]!
  const bodyEnd = bodyStart + entries.readUInt32BE(start + 28)
  return {
    topic: entries.toString('latin1', start + FIXED_BYTES, bodyStart),
    queueId: entries.readInt32BE(start + 4),
    sysFlag: entries.readInt32BE(start + 8),
    flag: entries.readInt32BE(start + 12),
    series: entries.readInt32BE(start + 16) || undefined,
    bornTimestampMs: entries.readInt32BE(start + 20) * TWO_TO_32 + entries.readUInt32BE(start + 24),
    batch: (entries[start + 32]! & KIND_BATCH) !== 0,
    once: (entries[start + 32]! & KIND_ONCE) !== 0,
    compress: (entries[start + 32]! & KIND_COMPRESS) !== 0,
    body: Buffer.from(entries.subarray(bodyStart, bodyEnd)),
    properties: entries.toString('utf8', bodyEnd, start + entries.readUInt32BE(start))
  }
}
