import type { Output } from './io.js'
import { percentOf, progressLine } from './progress-line.js'
import { size } from '../format.js'

/** Shows a bar with the time left on a terminal's standard error, nothing elsewhere. */
export class ProgressBar {
  readonly #startMs = performance.now()
  readonly #stderr: Output
  readonly #format: (value: number) => string
  #last = -1

  /** @param format formats an amount. @default bytes */
  constructor(stderr: Output, format: (value: number) => string = size) {
    this.#stderr = stderr
    this.#format = format
  }

  /** @param total undefined if unknown, which shows only the count */
  readonly update = (done: number, total: number | undefined): void => {
    if (total === undefined) {
      if (this.#stderr.isTTY) this.#stderr.write(`\r${this.#format(done)}\u001b[K`)
      this.#last = 0
      return
    }
    // More may arrive than was counted at the start.
    total = Math.max(total, done)
    const percent = percentOf(done, total)
    if (!this.#stderr.isTTY || percent === this.#last) return
    this.#last = percent
    const leftMs = done === 0 ? 0 : ((performance.now() - this.#startMs) * (total - done)) / done
    const { columns } = this.#stderr
    this.#stderr.write(`\r${progressLine({ done, total, format: this.#format, leftMs, columns })}\u001b[K`)
  }

  /** Clears the bar until the next update. */
  end(): void {
    if (this.#stderr.isTTY && this.#last >= 0) this.#stderr.write('\r\u001b[K')
    this.#last = -1
  }

  [Symbol.dispose](): void {
    this.end()
  }
}
