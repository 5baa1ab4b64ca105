/** The input and output of a command that runs inside the test. */
import { PassThrough, Writable } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import type { Io } from '../../ts/cli/io.js'

/** Collects text. It never buffers, so `text` is complete as soon as a write returns. */
class TextOutput extends Writable {
  text = ''
  readonly #decoder = new StringDecoder()

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.text += this.#decoder.write(bytes)
    done()
  }
}

export class MemoryIo implements Io {
  readonly stdin = new PassThrough()
  readonly stdout = new TextOutput()
  readonly stderr = new TextOutput()
  readonly #stop = new AbortController()

  constructor(readonly env: NodeJS.ProcessEnv = {}) {}

  stopSignal(): AbortSignal {
    return this.#stop.signal
  }

  /** A write to memory cannot fail. */
  onOutputError(): void {}

  /** The test's process goes on, so a client that a failed command leaves open keeps it from ending. */
  onFatal(): void {}

  /** Asks the command to stop, and closes its input. */
  stop(): void {
    this.#stop.abort('SIGTERM')
    this.stdin.destroy()
  }
}
