import { checkedStoreIn } from '../data-directory/log.js'
import { type NativeVerifyReport, rebuildStore, verifyStore, writeLiteQueues } from '../native.js'
import { storeError } from './store-error.js'

/** The result of verifying a stopped store. */
export type VerifyReport = NativeVerifyReport

/** Receives the processed and total bytes. */
export type Progress = (done: number, total: number) => void

/** Checks every record of the commit log, every unit of the consume queues and every item of the index; writes nothing. */
export async function verify(directory: string, onProgress: Progress): Promise<VerifyReport> {
  try {
    return await verifyStore(checkedStoreIn(directory), ([done = 0, total = 0]) => onProgress(done, total))
  } catch (error) {
    throw storeError(error)
  }
}

/** Rebuilds the consume queues and the index from the commit log. If it is interrupted, the next start completes it. */
export async function rebuild(directory: string, onProgress: Progress): Promise<VerifyReport> {
  try {
    return await rebuildStore(checkedStoreIn(directory), ([done = 0, total = 0]) => onProgress(done, total))
  } catch (error) {
    throw storeError(error)
  }
}

/** Writes the light queues and offsets that Apache's broker needs for the lite topics of a stopped store. @returns how many */
export async function writeLightQueues(directory: string, onProgress: Progress): Promise<number> {
  try {
    return await writeLiteQueues(checkedStoreIn(directory), ([done = 0, total = 0]) => onProgress(done, total))
  } catch (error) {
    throw storeError(error)
  }
}
