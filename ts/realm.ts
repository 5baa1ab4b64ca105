/**
 * Checks for built-in types that also accept values from another realm.
 *
 * Jest and `node:vm` run code with their own globals, while Node.js and the addon create values with the original ones, so
 * `instanceof` alone misses them. `util.types` alone misses proxies, such as a reactive `Map`.
 */
import { types } from 'node:util'

/** Whether it is an `Error`, or a `DOMException` such as the default reason of an `AbortSignal`. */
export function isError(value: unknown): value is Error {
  return (
    value instanceof Error ||
    types.isNativeError(value) ||
    Object.prototype.toString.call(value) === '[object DOMException]'
  )
}

/** Whether it is a `Map`. */
export function isMap(value: unknown): value is ReadonlyMap<unknown, unknown> {
  return value instanceof Map || types.isMap(value)
}

/** Whether it is a `Date`, valid or not. */
export function isDate(value: unknown): value is Date {
  return value instanceof Date || types.isDate(value)
}

/** Whether it is a `Uint8Array` or a `Buffer`. */
export function isUint8Array(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array || types.isUint8Array(value)
}

/** Whether it is an `ArrayBuffer`. */
export function isArrayBuffer(value: unknown): value is ArrayBuffer {
  return value instanceof ArrayBuffer || types.isArrayBuffer(value)
}

/** Whether it is a `Promise`. Other thenables are not. */
export function isPromise(value: unknown): value is Promise<unknown> {
  return value instanceof Promise || types.isPromise(value)
}

/** Whether its content is in its fields. Read by its fields, a Map, a promise or a signal would seem to be empty. */
export function isRecord(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  return (
    isPlainObject(value) || (!(Symbol.iterator in value) && Object.prototype.toString.call(value) === '[object Object]')
  )
}

/** Whether it is an object literal or has no prototype, as opposed to an instance of a class. */
export function isPlainObject(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}
