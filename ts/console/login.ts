import { createHash, timingSafeEqual } from 'node:crypto'

/** Wrong passwords that one address may try in a window. */
const MAX_FAILURES = 10
const WINDOW_MS = 60_000
/** Bounds the memory. While it is reached, further addresses share one allowance. */
const MAX_ADDRESSES = 10_000

/** Checks HTTP Basic authentication, and limits guessing. */
export class Login {
  readonly #expected: Buffer
  readonly #failures = new Map<string, number>()
  #windowEndMs = 0

  constructor(username: string, password: string) {
    this.#expected = digest(Buffer.from(`${username}:${password}`))
  }

  /** @param authorization the request's header of that name */
  check(
    authorization: string | undefined,
    address: string,
    nowMs = performance.now()
  ): 'accepted' | 'refused' | 'throttled' {
    if (nowMs >= this.#windowEndMs) {
      this.#failures.clear()
      this.#windowEndMs = nowMs + WINDOW_MS
    }
    const key = this.#failures.size < MAX_ADDRESSES || this.#failures.has(address) ? address : ''
    const failures = this.#failures.get(key) ?? 0
    if (failures >= MAX_FAILURES) return 'throttled'
    const given = /^Basic (.+)$/i.exec(authorization ?? '')?.[1]
    // A browser's first request has none; that is no guess.
    if (given === undefined) return 'refused'
    if (timingSafeEqual(digest(Buffer.from(given, 'base64')), this.#expected)) return 'accepted'
    this.#failures.set(key, failures + 1)
    return 'refused'
  }
}

/** Digests have one length, so comparing them does not reveal that of the password. */
function digest(bytes: Buffer): Buffer {
  return createHash('sha256').update(bytes).digest()
}
