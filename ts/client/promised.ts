/**
 * The return type of a user function in the first of two overloads; the second one takes `T | Promise<T>`.
 *
 * With only the second, an `async` function that returns a string literal would not compile: TypeScript widens it to
 * `string` unless every member of the union has a `then`, as here. A synchronous function never matches this type, but
 * takes its literal types from it and then matches the second overload.
 *
 * @group Supporting types, not for direct use
 */
export type Promised<T> = Promise<T> | (Extract<T, string> & Promise<T>)
