/** The entry point of a thread handler's threads. */
import { checkHasRun, finished } from '../consumer/listener/lazy-results.js'
import { checkHandler } from '../consumer/listener/signature.js'
import { ConfigError } from '../errors.js'
import type { PlainMessage } from '../message/plain-message.js'
import { isError } from '../realm.js'
import type { LoadFailure, Outcome, Task } from './protocol.js'
import { encodeError } from './protocol.js'

type Exports = Readonly<Record<string, unknown>>

export default async function run({ url, name, message, withoutValue }: Task): Promise<Outcome> {
  try {
    const handler = await load(url, name)
    // A Buffer arrives as a Uint8Array.
    const { buffer, byteOffset, byteLength } = message.body
    const given = { ...message, body: Buffer.from(buffer, byteOffset, byteLength) }
    if (withoutValue !== undefined) refuseValue(given, withoutValue)
    const result = await finished(handler(given))
    if (isError(result)) throw result
    // A clone would hide that from the consumer.
    checkHasRun(result)
    return { result: cloned(result) }
  } catch (error) {
    return { error: encodeError(error) }
  }
}

function refuseValue(message: PlainMessage, reason: string): void {
  Object.defineProperty(message, 'value', {
    get() {
      throw new ConfigError(reason)
    }
  })
}

/** A result that cannot be posted must not fail a job that has succeeded. Such a result is not a status, so `{}` can stand for it. */
function cloned(result: unknown): unknown {
  try {
    return structuredClone(result)
  } catch {
    return {}
  }
}

/**
 * Node.js remembers a failed import, so only a new thread can try again. An uncaught exception fails the call and takes
 * the thread out of the pool in one step, so no further call reaches it.
 */
function endThread(error: unknown): Promise<never> {
  const failure: LoadFailure = { loadError: encodeError(error) }
  // The module may have added a listener before it failed.
  process.removeAllListeners('uncaughtException')
  return new Promise(() =>
    process.nextTick(() => {
      throw failure
    })
  )
}

async function load(url: string, name: string): Promise<(message: PlainMessage) => unknown> {
  const exports = (await import(url).catch(endThread)) as Exports
  // The `default` of a CommonJS module is its `module.exports`.
  const found = [exports[name], (exports['default'] as Exports | undefined)?.[name]].find(
    each => typeof each === 'function'
  )
  if (found === undefined) throw new ConfigError(`the module ${url} has no function as its export ${name}`)
  checkHandler(`the export ${name} of the module ${url}`, found)
  return found as (message: PlainMessage) => unknown
}
