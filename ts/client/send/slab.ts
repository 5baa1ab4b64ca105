import { EntryBuffer } from '../../remoting/send-entries.js'

const SLAB_BYTES = 512 * 1024

/**
 * Shared by all producers of this thread. A busy producer needs as many as it has in flight, and new ones cost it page
 * faults and garbage collections. The list is held weakly, so that an idle process gets the memory back.
 */
let weakSpare = new WeakRef<Slab[]>([])

function spare(): Slab[] {
  let slabs = weakSpare.deref()
  if (slabs === undefined) weakSpare = new WeakRef((slabs = []))
  return slabs
}

/** Reused memory for consecutive batches. An ordinary send is kept only here until it has ended, in case of a retry. */
export class Slab extends EntryBuffer {
  /** Where the next entry begins. */
  used = 0
  #holders = 0

  /** A slab with this much room, which the caller holds. */
  static take(bytes: number): Slab {
    const slab = bytes > SLAB_BYTES ? new Slab(bytes) : (spare().pop() ?? new Slab(SLAB_BYTES))
    slab.hold()
    return slab
  }

  hold(): void {
    this.#holders++
  }

  /** Returns whether it was the last holder. The slab may then go to anybody. */
  release(): boolean {
    if (--this.#holders > 0) return false
    this.used = 0
    if (this.bytes.length === SLAB_BYTES) spare().push(this)
    return true
  }

  hasRoom(bytes: number): boolean {
    return this.used + bytes <= this.bytes.length
  }
}
