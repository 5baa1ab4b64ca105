import { EntryBuffer } from '../../../remoting/send-entries.js'

const SLAB_BYTES = 512 * 1024
/** A slab of which less than this part is still needed is not worth its memory. */
const SPARSE_BELOW = 1 / 4
/** The sizes of buffers are powers of two from this on, so that a thousand queues with a few sends need little. */
const SMALLEST_SHIFT = 12

/**
 * Large buffers that wait to be used again. A busy producer needs as many as it has in flight, and new ones cost it
 * page faults and garbage collections. They are held weakly, so that an idle process gets the memory back.
 */
export class Spares<T> {
  #list = new WeakRef<T[]>([])

  take(): T | undefined {
    return this.#list.deref()?.pop()
  }

  add(spare: T): void {
    const list = this.#list.deref()
    if (list === undefined) this.#list = new WeakRef([spare])
    else list.push(spare)
  }
}

/** Shared by all producers of this thread. */
const spares = new Spares<Slab>()

interface SlabHolder {
  /** Copies what it still needs, and releases the slab. */
  moveOut(): void
}

/**
 * Reused memory for consecutive batches. A small message is kept only here until its send has ended, in case of a
 * retry.
 */
export class Slab extends EntryBuffer {
  /** Where the next entry begins. */
  used = 0
  /** Of the entries that may still be retried. */
  keptBytes = 0
  wasSparse = false
  readonly holders = new Set<SlabHolder>()

  hasRoom(bytes: number): boolean {
    return this.used + bytes <= this.bytes.length
  }
}

/** The slabs of one batcher. */
export class Slabs {
  readonly #held = new Set<Slab>()
  #current: Slab | undefined

  get isEmpty(): boolean {
    return this.#held.size === 0
  }

  /** A slab with this much room for a new batch. All earlier batches must have been submitted. */
  hold(holder: SlabHolder, bytes: number): Slab {
    if (this.#current?.hasRoom(bytes) !== true) {
      this.#vacateSparse()
      this.#current = bytes > SLAB_BYTES ? new Slab(bytes) : (spares.take() ?? new Slab(SLAB_BYTES))
      this.#held.add(this.#current)
    }
    this.#current.holders.add(holder)
    return this.#current
  }

  /** After its last holder, the slab may go to anybody. */
  release(holder: SlabHolder, slab: Slab): void {
    slab.holders.delete(holder)
    if (slab.holders.size > 0) return
    this.#held.delete(slab)
    if (slab === this.#current) this.#current = undefined
    slab.used = 0
    slab.keptBytes = 0
    slab.wasSparse = false
    if (slab.bytes.length === SLAB_BYTES) spares.add(slab)
  }

  /** Every slab is sparse just before its last responses. One that is still sparse a slab later has delayed sends. */
  #vacateSparse(): void {
    for (const slab of this.#held) {
      if (slab.wasSparse) for (const holder of slab.holders) holder.moveOut()
      else slab.wasSparse = slab.keptBytes < slab.bytes.length * SPARSE_BELOW
    }
  }
}

/** By the power of two. */
const sparesBySize: Spares<EntryBuffer>[] = []

/** A buffer of at least this size, which {@link giveBack} takes when it is no longer needed. */
export function takeBuffer(bytes: number): EntryBuffer {
  const shift = Math.max(SMALLEST_SHIFT, 32 - Math.clz32(bytes - 1))
  return sparesBySize[shift]?.take() ?? new EntryBuffer(2 ** shift)
}

export function giveBack(buffer: EntryBuffer): void {
  const shift = 31 - Math.clz32(buffer.bytes.length)
  ;(sparesBySize[shift] ??= new Spares()).add(buffer)
}
