import Long from 'long'
import { type MessageExt, type ReceivedFrom, viewOf, viewRecords } from '../message/message-ext.js'

/** Records of several reads share a buffer of this size; a retained message retains it. */
const SLAB_BYTES = 256 * 1024
const HEAD_BYTES = 32

/** There is no broker, so no metadata is added to the stored records. */
export const FROM_STORE: ReceivedFrom = {
  brokerName: '',
  offsetDelta: 0,
  minOffset: undefined,
  maxOffset: undefined,
  retryTopic: undefined
}

/** The result of one read. */
export interface ReadResult {
  readonly status: number
  readonly messages: MessageExt[]
  readonly next: Long
  readonly min: Long
  readonly max: Long
}

/** Writes a header and records into the buffer at the position if they fit, and returns their length. */
export type Read = (into: Buffer, at: number) => number

/** Provides buffer space for reads, and decodes their results. */
export class RecordReader {
  #slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
  #view = viewOf(this.#slab)
  #used = 0
  #lastBytes = 0
  readonly #take: Read

  /** @param take writes the result of a read that did not fit */
  constructor(take: Read) {
    this.#take = take
  }

  result(read: Read): ReadResult {
    // A result that does not fit is copied twice more, and it is usually as large as the one before.
    if (this.#lastBytes > this.#slab.length - this.#used) this.#newSlab(SLAB_BYTES)
    const bytes = read(this.#slab, this.#used)
    if (bytes > this.#slab.length - this.#used) {
      this.#newSlab(Math.max(bytes, SLAB_BYTES))
      this.#take(this.#slab, 0)
    }
    this.#lastBytes = bytes < SLAB_BYTES ? bytes : 0
    const view = this.#view
    const at = this.#used
    this.#used = at + bytes
    return {
      status: view.getUint32(at, true),
      messages: viewRecords(this.#slab, FROM_STORE, view, at + HEAD_BYTES, at + bytes),
      next: longAt(view, at + 8),
      min: longAt(view, at + 16),
      max: longAt(view, at + 24)
    }
  }

  #newSlab(bytes: number): void {
    this.#slab = Buffer.allocUnsafeSlow(bytes)
    this.#view = viewOf(this.#slab)
    this.#used = 0
  }
}

function longAt(view: DataView, at: number): Long {
  return new Long(view.getInt32(at, true), view.getInt32(at + 4, true))
}
