/** Progress and warnings of work that may take hours, and often runs without a terminal. */
import { size } from '../../format.js'
import { ProgressBar } from '../progress-bar.js'
import { percentOf } from '../progress-line.js'
import type { Terminal } from '../terminal.js'

const LINE_EVERY_MS = 10_000

/** A bar on a terminal. In the log of a job, a line every ten seconds. */
export class Progress implements Disposable {
  readonly #bar: ProgressBar
  #lastLineMs = performance.now()

  /** @param format formats an amount. @default bytes */
  constructor(
    private readonly terminal: Terminal,
    private readonly format = size
  ) {
    this.#bar = new ProgressBar(terminal.stderr, format)
  }

  readonly update = (done: number, total: number): void => {
    this.#bar.update(done, total)
    if (this.terminal.stderr.isTTY || performance.now() - this.#lastLineMs < LINE_EVERY_MS) return
    this.#lastLineMs = performance.now()
    this.terminal.printError(`${percentOf(done, total)} %  ${this.format(done)} of ${this.format(total)}`)
  }

  readonly warn = (text: string): void => {
    this.#bar.end()
    printWarning(this.terminal, text)
  };

  [Symbol.dispose](): void {
    this.#bar.end()
  }
}

/** Shows the progress of `work`, and clears it afterwards. */
export async function withProgress<T>(terminal: Terminal, work: (progress: Progress) => Promise<T>): Promise<T> {
  using progress = new Progress(terminal)
  return await work(progress)
}

export function printWarning(terminal: Terminal, text: string): void {
  terminal.printErrorWrapped(`warning: ${text}`)
}
