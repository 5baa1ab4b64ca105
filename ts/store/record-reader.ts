import { markAsUntransferable } from 'node:worker_threads'
import Long from 'long'
import { MessageExt, type ReceivedFrom, viewOf } from '../message/message-ext.js'

/** Consecutive records share a buffer of this size, also those of several reads. A kept message or body keeps it. */
const SLAB_BYTES = 64 * 1024

/** There is no broker, so no metadata is added to the stored records. */
export const FROM_STORE: ReceivedFrom = {
  brokerName: '',
  offsetDelta: 0,
  minOffset: undefined,
  maxOffset: undefined,
  retryTopic: undefined,
  bodiesAreViews: true
}

/** The messages of one read, and its summary. `crates/node/src/store_read.rs` says what the numbers mean. */
export interface ReadResult {
  readonly status: number
  readonly messages: MessageExt[]
  readonly next: Long
  readonly min: Long
  readonly max: Long
}

/** Gets the end of the records in the current slab, and returns a slab with room for so many bytes. */
type NextSlab = (end: number, bytes: number) => Buffer

/** Writes records from a position of a slab on, and then a summary. Returns where that begins in the last slab. */
export type Read = (slab: Buffer, at: number, nextSlab: NextSlab) => number

/** Provides the memory for reads, and decodes their results. */
export class RecordReader {
  #slab = Buffer.alloc(0)
  #view = viewOf(this.#slab)
  /** The records before this position of the slab have their messages. */
  #used = 0
  /** Those of the current read. */
  #messages: MessageExt[] = []

  result(read: Read): ReadResult {
    try {
      const end = read(this.#slab, this.#used, this.#nextSlab)
      this.#viewUpTo(end)
      const view = this.#view
      return {
        status: view.getUint32(end, true),
        messages: this.#messages,
        next: longAt(view, end + 8),
        min: longAt(view, end + 16),
        max: longAt(view, end + 24)
      }
    } finally {
      this.#messages = []
    }
  }

  readonly #nextSlab: NextSlab = (end, bytes) => {
    this.#viewUpTo(end)
    const slab = Buffer.allocUnsafeSlow(Math.max(bytes, SLAB_BYTES))
    // A transfer of one body would empty its neighbours. A larger record has none.
    if (bytes <= SLAB_BYTES) markAsUntransferable(slab.buffer)
    this.#slab = slab
    this.#view = viewOf(slab)
    this.#used = 0
    return slab
  }

  #viewUpTo(end: number): void {
    const view = this.#view
    for (let at = this.#used; at < end; at += view.getInt32(at)) {
      this.#messages.push(new MessageExt(this.#slab, at, FROM_STORE, view))
    }
    this.#used = end
  }
}

function longAt(view: DataView, at: number): Long {
  return new Long(view.getInt32(at, true), view.getInt32(at + 4, true))
}
