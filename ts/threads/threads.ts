/**
 * Handlers that run in worker threads: `rocketmq-native/threads`. It needs the package `piscina`.
 *
 * @packageDocumentation
 */
import { existsSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { Piscina } from 'piscina'
import type { CallContext } from '../consumer/listener/call-signals.js'
import { offTheClock, timeoutSignalIn } from '../consumer/listener/call-signals.js'
import { consumerOf } from '../consumer/listener/consumer-lookup.js'
import { InvalidArgumentError, quoted } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import type { OptionsInput } from '../options.js'
import { int, optionalStr, readOptions } from '../options.js'
import { timers } from '../timers.js'
import { lostClassOf } from './clone-damage.js'
import type { LoadFailure, Outcome, Task } from './protocol.js'
import { decodeError } from './protocol.js'
import { Turns } from './turns.js'

export { NonRetryableError } from '../consumer/listener/non-retryable-error.js'

const THREAD_OPTIONS = {
  /** The maximum number of threads. Further calls wait, which does not count toward their timeout. @default `os.availableParallelism()` */
  threads: int(availableParallelism(), 1, 1_024),
  /** The name of the exported function. @default the default export */
  export: optionalStr()
}

/** The options of {@link threadHandler}. @interface */
export type ThreadHandlerOptions = OptionsInput<typeof THREAD_OPTIONS>

/** An idle thread keeps its module loaded for this long. It does not keep the process alive. */
const IDLE_MS = 60_000

/**
 * Returns a handler that calls a module's function in a worker thread, so that CPU-heavy work does not block the consumer.
 *
 * ```ts
 * consumer.subscribe('Images', '*', threadHandler(new URL('./resize.js', import.meta.url), { threads: 4 }))
 * ```
 *
 * The function gets a structured clone of `message.toObject()`, and returns or throws like any handler. Its error keeps its name, stack,
 * code and causes. A call that exceeds `consumeTimeout`, which includes loading the module in a new thread, has its thread terminated.
 * If the module fails to load, the call fails, and the next one loads it in a new thread.
 * Each consumer has its own threads, which end with its shutdown. Calls from outside a consumer share threads that end when idle.
 *
 * A clone does not keep methods. If a schema has put an instance of a class such as `URL` into `value`, reading `value`
 * in the thread throws a ConfigError.
 *
 * @param module a file URL, or a path, which is relative to the working directory
 * @throws InvalidArgumentError if the file does not exist
 * @throws ConfigError if an option is unknown or invalid
 */
export function threadHandler(
  module: string | URL,
  options: ThreadHandlerOptions = {}
): (message: MessageExt, context?: object) => Promise<unknown> {
  const { threads, export: name = 'default' } = readOptions('threadHandler', THREAD_OPTIONS, options)
  const url = moduleUrl(module)
  /** One pool for each consumer, keyed by the shutdown signal that all its calls share. */
  const pools = new WeakMap<AbortSignal, { piscina: Piscina<Task, Outcome>; turns: Turns }>()
  const neverAborted = new AbortController().signal

  function taskOf(received: MessageExt): Task {
    const message = received.toObject()
    const lost = lostClassOf(message.value)
    if (lost === undefined) return { url, name, message }
    const reason =
      `the value of a message of topic ${message.topic} contains an instance of ${lost}, which loses its class on ` +
      'the way to a worker thread; let the schema return plain data, or parse the body in the thread'
    return { url, name, message: { ...message, value: undefined }, withoutValue: reason }
  }

  return async (message, context = {}) => {
    const { signal = neverAborted } = context as Partial<CallContext>
    const timeoutSignal = timeoutSignalIn(context) ?? null
    const { gate, drained } = consumerOf(signal) ?? {}
    drained?.throwIfAborted()
    let pool = pools.get(signal)
    if (pool === undefined) {
      pool = { piscina: startPool(threads, drained), turns: new Turns(threads, signal, gate) }
      pools.set(signal, pool)
    }
    const { piscina, turns } = pool
    const task = taskOf(message)
    const turn = turns.take(message)
    if (turn !== undefined) await (timeoutSignal === null ? turn : offTheClock(timeoutSignal, turn))
    const startedMs = timers.now()
    const outcome = await piscina
      .run(task, { signal: timeoutSignal })
      .catch((error: unknown) => {
        // The shutdown has ended the thread, and has reported the calls that it gave up.
        if (drained?.aborted === true) throw signal.reason
        const loadError = (error as Partial<LoadFailure> | undefined)?.loadError
        throw loadError === undefined ? error : decodeError(loadError)
      })
      .finally(() => turns.release(message, startedMs))
    if ('error' in outcome) throw decodeError(outcome.error)
    return outcome.result
  }
}

/** A thread's uncaught exception fails its call. Between calls, it becomes an uncaught exception of the main thread. */
function startPool(maxThreads: number, drained: AbortSignal | undefined): Piscina<Task, Outcome> {
  const filename = join(__dirname, 'thread.js')
  // With atomics an idle thread blocks, and runs no timers and no I/O of the module.
  const pool = new Piscina<Task, Outcome>({
    filename,
    minThreads: 0,
    maxThreads,
    idleTimeout: IDLE_MS,
    atomics: 'disabled'
  })
  drained?.addEventListener('abort', () => void pool.destroy())
  return pool
}

/** A missing file would otherwise use up the attempts of every message. */
function moduleUrl(module: string | URL): string {
  const isUrl = String(module).startsWith('file:')
  if (!isUrl && typeof module !== 'string') {
    throw new InvalidArgumentError(`the module of a thread handler must be a path or a file URL, not ${quoted(module)}`)
  }
  const path = isUrl ? fileURLToPath(String(module)) : resolve(String(module))
  if (existsSync(path)) return pathToFileURL(path).href
  throw new InvalidArgumentError(`the module of a thread handler does not exist: ${path}`)
}
