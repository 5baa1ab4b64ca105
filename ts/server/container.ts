import { limitMemory } from '../native.js'

/** Tells the addon the memory limit of the process's control group. The addon detects the CPU limit by itself. */
export function sizeByContainer(): void {
  // Without a limit, Node.js returns 0, or 2 to the power of 63 or 64.
  limitMemory(Math.min(process.constrainedMemory() || Infinity, Number.MAX_SAFE_INTEGER))
}
