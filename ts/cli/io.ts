import type { Readable, Writable } from 'node:stream'

/** Standard input. */
export interface Input extends Readable {
  readonly isTTY?: boolean
}

/** Standard output or standard error. Only a terminal has a size. */
export interface Output extends Writable {
  readonly isTTY?: boolean
  readonly columns?: number
  readonly rows?: number
}

/** What a command takes from its process. */
export interface Io {
  readonly stdin: Input
  readonly stdout: Output
  readonly stderr: Output
  readonly env: NodeJS.ProcessEnv
  /**
   * Fires at the request to stop, with the name of the signal as its reason. A command calls this once it can stop
   * gracefully. Until then, a signal kills its process.
   */
  stopSignal(): AbortSignal
  /** Adds a listener for the errors of `stdout`. Writes are buffered, so one may fail after the command has ended. */
  onOutputError(listener: (error: NodeJS.ErrnoException) => void): void
  /**
   * Called when the command has failed, or has lost its output. A process exits here, so that no request in flight
   * delays it, and `consume` commits no messages that it could not print.
   */
  onFatal(exitCode: number): void
}
