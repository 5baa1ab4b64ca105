import { EntryBuffer } from '../../remoting/send-entries.js'
import { Spares } from './spares.js'

const SLAB_BYTES = 512 * 1024

/** Shared by all producers of this thread. */
const spares = new Spares<Slab>()

/** Reused memory for consecutive batches. An ordinary send is kept only here until it has ended, in case of a retry. */
export class Slab extends EntryBuffer {
  /** Where the next entry begins. */
  used = 0
  #holders = 0

  /** A slab with this much room, which the caller holds. */
  static take(bytes: number): Slab {
    const slab = bytes > SLAB_BYTES ? new Slab(bytes) : (spares.take() ?? new Slab(SLAB_BYTES))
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
    if (this.bytes.length === SLAB_BYTES) spares.add(this)
    return true
  }

  hasRoom(bytes: number): boolean {
    return this.used + bytes <= this.bytes.length
  }
}
