/** What every contender is asked to do. */
export interface Workload {
  /** The size of the backlog. */
  readonly jobs: number
  /** Concurrent handlers, in one process. */
  readonly workers: number
  readonly bodyBytes: number
}

/** A job queue with its server. */
export interface Contender extends AsyncDisposable {
  /** Works through a backlog with handlers that do nothing, and returns the seconds from the first job to the last. */
  drain(): Promise<number>
}

/** Times a number of distinct jobs, from the first to the last. */
export function stopwatch(jobs: number): { record(id: string): void; readonly seconds: Promise<number> } {
  const seen = new Set<string>()
  let startMs = 0
  let finish!: (seconds: number) => void
  return {
    seconds: new Promise(resolve => (finish = resolve)),
    record(id) {
      startMs ||= performance.now()
      if (seen.add(id).size === jobs) finish((performance.now() - startMs) / 1_000)
    }
  }
}
