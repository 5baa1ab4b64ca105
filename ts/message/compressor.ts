import { InvalidArgumentError, addonError } from '../errors.js'
import { compressAsync } from '../native.js'
import { afterMicrotasks } from '../timers.js'
import { compressBody } from './compression.js'
import type { CompressionType } from './sys-flag.js'

/** With this many tasks in the addon, bodies wait until one ends, so that they can share the next ones. */
const EAGER_TASKS = 4
/** A task ends with the body that reaches this size. It is one turn, for which other producers wait. */
const TASK_BYTES = 512 * 1024
/** The addon copies what it is given. This much keeps its threads working while the event loop is busy. */
const MAX_COPIED_BYTES = 16 * 1024 * 1024

/**
 * This many bytes take about a third of a millisecond with zlib. Waking another thread, and then this one again, costs
 * more.
 */
const QUICK_BYTES = 32 * 1024
/** Higher levels can be many times slower. LZ4 has no levels. */
const MAX_QUICK_LEVEL = 6
/** One thread needs about 200 ms for these. */
const SHORT_BACKLOG_BYTES = 16 * 1024 * 1024
const SHORT_LZ4_BACKLOG_BYTES = 128 * 1024 * 1024

interface Job {
  readonly type: CompressionType
  readonly body: Buffer
  readonly isAbandoned: () => boolean
  readonly resolve: (compressed: Buffer) => void
  readonly reject: (error: Error) => void
}

let bytesOfTick = 0
let nextId = 0

/** One producer's share of the addon's compression threads. */
export class Compressor {
  /** Work with different ids takes turns. */
  readonly id = nextId++
  readonly #waiting: Job[] = []
  #tasks = 0
  #copiedBytes = 0

  constructor(readonly level: number) {}

  /**
   * Compresses a body that JavaScript needs before it is sent. Do not modify the body until the promise settles.
   *
   * @param isAbandoned if it returns true while the body waits, the result is that body itself
   * @throws InvalidArgumentError if the compressor fails
   */
  compress(type: CompressionType, body: Buffer, isAbandoned: () => boolean): Buffer | Promise<Buffer> {
    if (mayCompressAtOnce(type, this.level, body.length)) return compressBody(type, body, this.level)
    return new Promise((resolve, reject) => {
      this.#waiting.push({ type, body, isAbandoned, resolve, reject })
      if (this.#tasks < EAGER_TASKS) this.#startTasks()
    })
  }

  #startTasks(): void {
    while (this.#waiting.length > 0 && this.#copiedBytes < MAX_COPIED_BYTES) {
      const jobs = this.#takeJobs()
      if (jobs.length > 0) void this.#runTask(jobs).then(() => this.#startTasks())
    }
  }

  /** Removes the jobs of the next task, and the abandoned ones among them. */
  #takeJobs(): Job[] {
    const { type } = this.#waiting[0]!
    const jobs: Job[] = []
    let bytes = 0
    let taken = 0
    for (const job of this.#waiting) {
      if (bytes >= TASK_BYTES || job.type !== type) break
      taken++
      if (job.isAbandoned()) {
        job.resolve(job.body)
        continue
      }
      jobs.push(job)
      bytes += job.body.length
    }
    this.#waiting.splice(0, taken)
    return jobs
  }

  async #runTask(jobs: Job[]): Promise<void> {
    const bodies = jobs.map(job => job.body)
    const bytes = bodies.reduce((sum, body) => sum + body.length, 0)
    this.#tasks++
    this.#copiedBytes += bytes
    try {
      const compressed = await compressAsync(jobs[0]!.type, this.level, bodies, this.id)
      jobs.forEach((job, index) => job.resolve(compressed[index]!))
    } catch (error) {
      for (const job of jobs) job.reject(addonError(InvalidArgumentError, error))
    }
    this.#tasks--
    this.#copiedBytes -= bytes
  }
}

/**
 * Whether to compress a body on the main thread. That holds for the first {@link QUICK_BYTES} of a tick, which this
 * call counts.
 */
function mayCompressAtOnce(type: CompressionType, level: number, bytes: number): boolean {
  if (isSlow(type, level) || bytesOfTick + bytes > QUICK_BYTES) return false
  if (bytesOfTick === 0) afterMicrotasks(() => (bytesOfTick = 0))
  bytesOfTick += bytes
  return true
}

/** Whether this many bytes are compressed in a fraction of a second. */
export function isShortBacklog(type: CompressionType, level: number, bytes: number): boolean {
  return !isSlow(type, level) && bytes < (type === 'LZ4' ? SHORT_LZ4_BACKLOG_BYTES : SHORT_BACKLOG_BYTES)
}

function isSlow(type: CompressionType, level: number): boolean {
  return type !== 'LZ4' && level > MAX_QUICK_LEVEL
}
