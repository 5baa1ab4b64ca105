import type { Remoting } from '../../client/remoting.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { HeldSend } from './lines.js'

const PROBE_TIMEOUT_MS = 3_000
const SOON = Promise.resolve()

/**
 * Keeps the sends of one lite topic in order. Apache's broker stores the requests of a connection on several threads, so there a name
 * has one send in flight. This package's broker stores them in order, and needs no turns once it is recognized.
 */
export class LiteTurns {
  readonly #remoting: Remoting
  /** By address; false also while it is being asked. */
  readonly #keepsOrder = new Map<string, boolean>()
  /** The first send of a line has the turn. */
  readonly #lines = new Map<string, Set<HeldSend>>()

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  /** Returns whether the send may start now. Otherwise it is started when the earlier ones have ended. */
  take(key: string, send: HeldSend, address: string | undefined): boolean {
    const line = this.#lines.get(key)
    if (line !== undefined) return first(line.add(send)) === send
    if (address === undefined || !(this.#keepsOrder.get(address) ?? this.#probe(address))) {
      this.#lines.set(key, new Set([send]))
    }
    return true
  }

  /** @param address of the broker that has got the send */
  ended(key: string, send: HeldSend, address: string | undefined): void {
    const line = this.#lines.get(key)
    if (line === undefined) return
    if (first(line) !== send) return void line.delete(send)
    // One-way sends end as they start, and a long line of them would overflow the stack.
    void SOON.then(() => this.#pass(key, line, send, address))
  }

  #pass(key: string, line: Set<HeldSend>, send: HeldSend, address: string | undefined): void {
    line.delete(send)
    const endsLine = line.size === 0 || this.#keepsOrder.get(address ?? '') === true
    if (endsLine) this.#lines.delete(key)
    for (const next of endsLine ? line : [first(line)]) next.go()
  }

  /** Whether the broker is this package's. @throws the errors of a request */
  async isOwn(address: string): Promise<boolean> {
    if (this.#keepsOrder.get(address) === true) return true
    const request = { code: RequestCode.GET_BROKER_READINESS }
    const { code } = await this.#remoting.invoke(address, request, { timeoutMs: PROBE_TIMEOUT_MS })
    const isOwn = code !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED
    this.#keepsOrder.set(address, isOwn)
    return isOwn
  }

  #probe(address: string): false {
    this.#keepsOrder.set(address, false)
    // The send reports what is wrong with the connection, and the next one asks again.
    this.isOwn(address).catch(() => this.#keepsOrder.delete(address))
    return false
  }
}

function first(line: ReadonlySet<HeldSend>): HeldSend {
  return line.values().next().value!
}
