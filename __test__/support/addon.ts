/** What the addon has only for tests. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { repositoryRoot } from './repository.js'
import { until } from './until.js'

const LOADER = join(repositoryRoot(), 'loader', 'binding.js')

export const ADDON = createRequire(LOADER)(LOADER) as {
  /** Absent in the optimized addon. */
  injectPanic?: (place: string) => void
  waitingBodies(): number
  /** Of the chunks in shared buffers that V8 has not freed yet, in any thread of this process. */
  sharedBytes(): number
}

/** How many chunks of pulled records, and other bodies of responses, wait in the addon for any client of this process. */
export const waitingBodies = (): number => ADDON.waitingBodies()

export async function untilNothingWaits(): Promise<void> {
  await until('nothing waits in the addon', () => waitingBodies() === 0)
}
