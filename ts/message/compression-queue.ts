import { availableParallelism } from 'node:os'
import { InvalidArgumentError, addonError } from '../errors.js'
import { compressAsync } from '../native.js'
import { afterMicrotasks } from '../timers.js'
import type { CompressionType } from './sys-flag.js'

/** One thread of libuv's pool stays free for the application's file access and DNS lookups. */
const MAX_TASKS = Math.max(1, Math.min(availableParallelism(), (Number(process.env['UV_THREADPOOL_SIZE']) || 4) - 1))

/** A task's first body waits for its last one: with zlib, about 80 ms at this size. */
const MAX_TASK_BYTES = 8 * 1024 * 1024

/** This many bytes take about a third of a millisecond with zlib. Waking another thread, and then this one again, costs more. */
const QUICK_BYTES = 32 * 1024
/** Higher levels can be many times slower. LZ4 has no levels. */
const MAX_QUICK_LEVEL = 6

interface Job {
  readonly type: CompressionType
  readonly level: number
  readonly body: Buffer
  readonly isAbandoned: (() => boolean) | undefined
  readonly resolve: (compressed: Buffer) => void
  readonly reject: (error: Error) => void
}

let waiting: Job[] = []
let runningTasks = 0
let bytesOfTick = 0

/** Whether to compress a body on the main thread. That holds for the first {@link QUICK_BYTES} of a tick, which this call counts. */
export function mayCompressAtOnce(type: CompressionType, level: number, bytes: number): boolean {
  const isSlow = type !== 'LZ4' && level > MAX_QUICK_LEVEL
  if (isSlow || bytesOfTick + bytes > QUICK_BYTES) return false
  if (bytesOfTick === 0) afterMicrotasks(() => (bytesOfTick = 0))
  bytesOfTick += bytes
  return true
}

/**
 * Like `compressBody`, but off the main thread. It starts at once if a thread is free; bodies that have to wait share a task. Do not
 * modify the body until the promise settles.
 *
 * @param isAbandoned if it returns true while the body waits, the result is that body itself
 * @throws InvalidArgumentError if the compressor fails
 */
export function compressBodyAsync(
  type: CompressionType,
  body: Buffer,
  level: number,
  isAbandoned?: () => boolean
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    waiting.push({ type, level, body, isAbandoned, resolve, reject })
    if (runningTasks < MAX_TASKS) void runTasks()
  })
}

async function runTasks(): Promise<void> {
  runningTasks++
  while (waiting.length > 0) {
    const { type, level } = waiting[0]!
    const jobs = takeShare(type, level)
    const bodies = jobs.map(job => job.body)
    try {
      const compressed = await compressAsync(type, level, bodies)
      jobs.forEach((job, index) => job.resolve(compressed[index]!))
    } catch (error) {
      for (const job of jobs) job.reject(addonError(InvalidArgumentError, error))
    }
  }
  runningTasks--
}

/** Removes one thread's share of the waiting jobs. It grows with the backlog, because a busy event loop seldom starts a task. */
function takeShare(type: CompressionType, level: number): Job[] {
  const count = Math.ceil(waiting.length / MAX_TASKS)
  const share: Job[] = []
  const rest: Job[] = []
  let bytes = 0
  for (const job of waiting) {
    if (job.isAbandoned?.() === true) job.resolve(job.body)
    else if (share.length < count && bytes < MAX_TASK_BYTES && job.type === type && job.level === level) {
      share.push(job)
      bytes += job.body.length
    } else rest.push(job)
  }
  waiting = rest
  return share
}
