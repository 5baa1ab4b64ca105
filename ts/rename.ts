import { rename } from 'node:fs/promises'
import { pause } from './timers.js'

/** What Node.js calls the refusals of Windows. */
const REFUSALS = new Set(['EBUSY', 'EPERM', 'EACCES'])
/** The pauses double from 1 ms on, so they add up to two seconds. */
const RETRIES = 11

/**
 * Renames a file or directory. Windows refuses that while another process has the file open, as virus scanners and
 * indexers briefly do with every new one, so there it is retried.
 */
export async function renameFile(
  from: string,
  to: string,
  platform = process.platform,
  attempt: (from: string, to: string) => Promise<void> = rename
): Promise<void> {
  for (let retry = 0; ; retry++) {
    try {
      return await attempt(from, to)
    } catch (error) {
      const isRefused = platform === 'win32' && REFUSALS.has((error as NodeJS.ErrnoException).code ?? '')
      if (!isRefused || retry === RETRIES) throw error
    }
    await pause(2 ** retry)
  }
}
