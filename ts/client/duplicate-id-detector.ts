import type { ErrorReporter } from '../diagnostics.js'
import { ConfigError } from '../errors.js'
import { timers } from '../timers.js'

/** A broken connection stays listed until its broker notices; an entry that lasts longer than this is live. */
const VALID_MS = 60_000
/**
 * Apache's broker lists a connection that it has not seen end for two minutes, and checks that every ten seconds. After
 * a freeze it does so for each connection that this client has opened and closed meanwhile.
 */
export const STALE_ENTRY_MS = 150_000

/**
 * Detects another process that uses our client id. Brokers list the members of a group by connection
 * (`broker/client/ConsumerGroupInfo.java#getAllClientId`,
 * `broker/processor/AdminBrokerProcessor.java#getProducerConnectionList`), so a shared id is listed twice.
 */
export class DuplicateIdDetector {
  readonly #clientId: string
  readonly #report: ErrorReporter
  readonly #consequence: string
  #validMs = VALID_MS
  #sinceMs: number | undefined
  #reported = false

  /** @param consequence the effect of a duplicate id, for the error text */
  constructor(clientId: string, consequence: string, report: ErrorReporter) {
    this.#clientId = clientId
    this.#consequence = consequence
    this.#report = report
  }

  /** Whether the id is listed twice, but not yet for long enough to report it. */
  get isUndecided(): boolean {
    return this.#sinceMs !== undefined && !this.#reported
  }

  /** A further entry may be this client's own from now on: a frozen broker adds it whenever it wakes. */
  connectionLost(): void {
    this.#validMs = STALE_ENTRY_MS
    this.#sinceMs = undefined
  }

  /** Checks a broker's member list of a group. */
  check(group: string, members: readonly string[]): void {
    if (members.indexOf(this.#clientId) === members.lastIndexOf(this.#clientId)) {
      this.#sinceMs = undefined
      this.#reported = false
      return
    }
    this.#sinceMs ??= timers.now()
    if (this.#reported || timers.now() - this.#sinceMs < this.#validMs) return
    this.#reported = true
    const error = new ConfigError(
      `another live client has the same id ${this.#clientId} (seen in group ${group}): ${this.#consequence}; ` +
        'give each a unique instanceName'
    )
    this.#report(error, 'looking for clients with the same id')
  }
}
