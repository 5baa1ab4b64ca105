import type { Timeline } from './model/time.js'

/** What happened in a run: lines for whoever debugs it, and counts that show what it covered. */
export class Trace {
  readonly lines: string[] = []
  readonly counts = new Map<string, number>()
  readonly #began = performance.now()

  constructor(private readonly time: Timeline) {}

  log(text: string): void {
    const [real, server] = [performance.now() - this.#began, this.time.now.elapsed].map(ms => (ms / 1000).toFixed(2))
    this.lines.push(`${real} s (server ${server} s) ${text}`)
  }

  count(what: string, detail: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
    this.log(`${what} ${detail}`)
  }
}
