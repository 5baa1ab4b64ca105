import type { ErrorReporter } from '../diagnostics.js'
import { describeFault } from '../diagnostics.js'
import { counted } from '../format.js'

const PERIOD_MS = 30_000
const LINES_PER_PERIOD = 10

/** The warnings of a command in which every request may fail. It prints a period's first and counts the rest. */
export class FailureLog {
  readonly #warn: (text: string) => void
  #failures = 0
  #period: NodeJS.Timeout | undefined

  constructor(warn: (text: string) => void) {
    this.#warn = warn
  }

  readonly report: ErrorReporter = (error, doing, failed) => {
    this.#period ??= setTimeout(() => this.flush(), PERIOD_MS).unref()
    if (++this.#failures <= LINES_PER_PERIOD) this.#warn(describeFault(error, doing, failed))
  }

  /** Ends the period, and prints how many of its failures were left out. */
  flush(): void {
    const hidden = this.#failures - LINES_PER_PERIOD
    if (hidden > 0) this.#warn(`${counted(hidden, 'more failure')} not shown`)
    clearTimeout(this.#period)
    this.#period = undefined
    this.#failures = 0
  }
}
