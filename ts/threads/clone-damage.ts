/** What a structured clone does to a value without an error. */
import { isMap, isSet } from 'node:util/types'

/** The classes that a clone keeps. They go by name, because a value may come from another realm. */
const KEPT = new Set(
  `Object Array Map Set Date RegExp Blob ArrayBuffer SharedArrayBuffer DataView
  Int8Array Int16Array Int32Array BigInt64Array Uint8Array Uint8ClampedArray Uint16Array Uint32Array BigUint64Array
  Float16Array Float32Array Float64Array
  Error EvalError RangeError ReferenceError SyntaxError TypeError URIError`.split(/\s+/)
)

/** The name of a class within the value whose instances would lose their methods and private state, if there is one. */
export function lostClassOf(value: unknown): string | undefined {
  // The loop also visits what is added, once each, so cycles and depth do no harm.
  const parts = new Set<object>()
  const add = (part: unknown): void => void (typeof part === 'object' && part !== null && parts.add(part))
  add(value)
  for (const part of parts) {
    const name = (Object.getPrototypeOf(part) as object | null)?.constructor?.name ?? 'Object'
    if (!KEPT.has(name) && hasMethods(part)) return name || 'an unnamed class'
    if (ArrayBuffer.isView(part)) continue
    for (const inner of isMap(part) || isSet(part) ? part : Object.values(part)) add(inner)
  }
  return undefined
}

/** A class without methods and accessors only names its fields, and those survive. */
function hasMethods(instance: object): boolean {
  const prototype: object = Object.getPrototypeOf(instance)
  if (Object.getPrototypeOf(prototype) === null) return false
  return Reflect.ownKeys(prototype).some(key => key !== 'constructor') || hasMethods(prototype)
}
