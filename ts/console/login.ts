import { createHash, timingSafeEqual } from 'node:crypto'
import { Throttle } from '../http/throttle.js'

/** Checks HTTP Basic authentication, and limits guessing. */
export class Login {
  readonly #expected: Buffer
  readonly #throttle = new Throttle()

  constructor(username: string, password: string) {
    this.#expected = digest(Buffer.from(`${username}:${password}`))
  }

  /** @param authorization the request's header of that name */
  check(
    authorization: string | undefined,
    address: string,
    nowMs = performance.now()
  ): 'accepted' | 'refused' | 'throttled' {
    if (this.#throttle.isBlocked(address, nowMs)) return 'throttled'
    const given = /^Basic (.+)$/i.exec(authorization ?? '')?.[1]
    // A browser's first request has none; that is no guess.
    if (given === undefined) return 'refused'
    if (timingSafeEqual(digest(Buffer.from(given, 'base64')), this.#expected)) return 'accepted'
    this.#throttle.noteFailure(address, given)
    return 'refused'
  }
}

/** Digests have one length, so comparing them does not reveal that of the password. */
function digest(bytes: Buffer): Buffer {
  return createHash('sha256').update(bytes).digest()
}
