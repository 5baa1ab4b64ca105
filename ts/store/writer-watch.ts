/** Keeps a read-only store up to date with a writer, which changes the file `checkpoint` after each flush. */
import { type FSWatcher, watch } from 'node:fs'
import { join } from 'node:path'
import type { NativeMessageStore } from '../native.js'
import { storeError } from './store-error.js'

export class WriterWatch {
  readonly #native: NativeMessageStore
  readonly #onChange: () => void
  #watcher: FSWatcher | undefined
  /** Why the file is not watched. A stopped store can be read all the same. */
  #watchFailure: Error | undefined
  /** Why the last step has failed. */
  #stepFailure: Error | undefined
  /** Neither rejects. The next step begins when the last one has ended. */
  #lastStep: Promise<void> = Promise.resolve()
  #nextStep: Promise<void> | undefined
  #waitingLoops = 0
  #isClosed = false

  /** @param onChange called when the store has changed, or can no longer follow */
  constructor(native: NativeMessageStore, directory: string, onChange: () => void) {
    this.#native = native
    this.#onChange = onChange
    const failed = (error: unknown): void => {
      this.#watchFailure = storeError(error)
      onChange()
    }
    try {
      this.#watcher = watch(join(directory, 'checkpoint'), { persistent: false }, () => void this.catchUp())
      this.#watcher.on('error', failed)
    } catch (error) {
      failed(error)
    }
  }

  /** Resolves when the store has all that was flushed before this call, or has failed to get it. It never rejects. */
  catchUp(): Promise<void> {
    this.#nextStep ??= this.#lastStep.then(() => {
      this.#nextStep = undefined
      return (this.#lastStep = this.#step())
    })
    return this.#nextStep
  }

  /**
   * Keeps the process alive during a loop's wait.
   *
   * @throws StoreError if no change would end that wait
   */
  async during(wait: () => Promise<void>): Promise<void> {
    const failure = this.#stepFailure ?? this.#watchFailure
    if (failure !== undefined) throw failure
    this.#waitingLoops++
    this.#watcher?.ref()
    await wait()
    if (--this.#waitingLoops === 0) this.#watcher?.unref()
  }

  /** Resolves when no step is in flight. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#watcher?.close()
    await this.#lastStep
  }

  async #step(): Promise<void> {
    if (this.#isClosed) return
    try {
      const hasChanged = await this.#native.catchUp()
      this.#stepFailure = undefined
      if (hasChanged) this.#onChange()
    } catch (thrown) {
      const error = storeError(thrown)
      // The calls that do not wait go on with the messages that the store has, and have no other way to report this.
      if (this.#stepFailure === undefined)
        process.emitWarning(`a read-only store gets no new messages: ${error.message}`)
      this.#stepFailure = error
      this.#onChange()
    }
  }
}
