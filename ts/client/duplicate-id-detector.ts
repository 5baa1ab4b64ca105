import type { ErrorReporter } from '../diagnostics.js'
import { ConfigError } from '../errors.js'
import { timers } from '../timers.js'

/** A connection that broke may be in the list until its broker notices; what is there longer than this lives. */
const VALID_MS = 60_000

/**
 * Notices that another process calls itself by our client id. Brokers list the members of a group by connection
 * (`broker/client/ConsumerGroupInfo.java#getAllClientId`, `broker/processor/AdminBrokerProcessor.java#getProducerConnectionList`),
 * so an id that two have is there twice.
 */
export class DuplicateIdDetector {
  readonly #clientId: string
  readonly #report: ErrorReporter
  readonly #consequence: string
  #sinceMs: number | undefined
  #reported = false

  /** @param consequence what is wrong then, for the error text */
  constructor(clientId: string, consequence: string, report: ErrorReporter) {
    this.#clientId = clientId
    this.#consequence = consequence
    this.#report = report
  }

  /** Looks at the members of a group, as a broker lists them. */
  check(group: string, members: readonly string[]): void {
    if (members.indexOf(this.#clientId) === members.lastIndexOf(this.#clientId)) {
      this.#sinceMs = undefined
      this.#reported = false
      return
    }
    this.#sinceMs ??= timers.now()
    if (this.#reported || timers.now() - this.#sinceMs < VALID_MS) return
    this.#reported = true
    const error = new ConfigError(
      `another live client has the same id ${this.#clientId} (seen in group ${group}): ${this.#consequence}; ` +
        'give each a unique instanceName'
    )
    this.#report(error, 'looking for clients with the same id')
  }
}
