/** Copies of received bytes, which the application may keep for long. */
import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { markAsUntransferable } from 'node:worker_threads'

/** Small copies share memory of this size, all of which a kept one holds. Buffer's own pool is eight times as large. */
const POOL_BYTES = 8 * 1024
const ALIGNMENT = 8

let pool: ArrayBufferLike = new ArrayBuffer(0)
let used = POOL_BYTES

/**
 * The constructor of a Buffer over a range of memory, as typed arrays' `subarray()` uses it. Buffer's own `subarray()`
 * takes three times as long, because it calls into the runtime to get the memory.
 */
export const BufferOf: new (memory: ArrayBufferLike, at: number, length: number) => Buffer = Reflect.get(
  Buffer,
  // Every constructor of typed arrays has it (ECMA-262); Node's types do not declare it for Buffer.
  Symbol.species
)

/**
 * A view keeps all the memory behind it, and `postMessage()` copies all that. So it is copied, unless it is most of
 * that memory. A view of shared memory is always copied, because many of Node's APIs refuse it.
 */
export function withoutNeighbours(view: Buffer): Buffer {
  const memory = view.buffer
  return 2 * view.length > memory.byteLength && !types.isSharedArrayBuffer(memory) ? view : copyOf(view)
}

export function copyOf(view: Buffer): Buffer {
  const copy = 2 * view.length < POOL_BYTES ? fromPool(view.length) : Buffer.allocUnsafeSlow(view.length)
  // `set()` would read shared memory byte by byte.
  view.copy(copy)
  return copy
}

function fromPool(length: number): Buffer {
  if (used + Math.max(1, length) > POOL_BYTES) {
    pool = Buffer.allocUnsafeSlow(POOL_BYTES).buffer
    // A transfer of one body would take the others away.
    markAsUntransferable(pool)
    used = 0
  }
  const part = new BufferOf(pool, used, length)
  used += Math.ceil(length / ALIGNMENT) * ALIGNMENT
  return part
}
