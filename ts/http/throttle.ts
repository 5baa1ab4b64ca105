import { createHash } from 'node:crypto'

/** Different wrong passwords that one address may try in a window. */
const MAX_GUESSES = 10
const WINDOW_MS = 60_000
/** Bounds the memory. While it is reached, further addresses share one allowance. */
const MAX_ADDRESSES = 10_000

/** Limits the guessing of passwords. A program that repeats its outdated password makes only one guess. */
export class Throttle {
  /** By address, the digests of its wrong logins, since one of those may be right elsewhere. */
  readonly #guesses = new Map<string, Set<string>>()
  #windowEndMs = 0

  /** Whether an address has used up its guesses for this minute. */
  isBlocked(address: string, nowMs = performance.now()): boolean {
    if (nowMs >= this.#windowEndMs) {
      this.#guesses.clear()
      this.#windowEndMs = nowMs + WINDOW_MS
    }
    return (this.#guesses.get(this.#keyOf(address))?.size ?? 0) >= MAX_GUESSES
  }

  /** @param login the user and the password that were refused */
  noteFailure(address: string, login: string): void {
    const key = this.#keyOf(address)
    const guesses = this.#guesses.get(key) ?? new Set<string>()
    guesses.add(createHash('sha256').update(login).digest('base64'))
    this.#guesses.set(key, guesses)
  }

  #keyOf(address: string): string {
    return this.#guesses.size < MAX_ADDRESSES || this.#guesses.has(address) ? address : ''
  }
}
