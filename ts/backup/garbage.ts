import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** A collection takes about 10 ms, because the heap is small. */
const COLLECT_EVERY_BYTES = 16 * 1024 * 1024

let collect: (() => void) | undefined
let uncollectedBytes = 0

/** Notes buffers that are no longer needed. By itself, V8 lets about 100 MB of long-lived ones pile up. */
export function noteGarbage(bytes: number): void {
  uncollectedBytes += bytes
  if (uncollectedBytes < COLLECT_EVERY_BYTES) return
  uncollectedBytes = 0
  if (collect === undefined) {
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc') as () => void
  }
  collect()
}
