import { STATUS_CODES } from 'node:http'
import type { PushConsumerOptions } from '../../consumer/config/options.js'
import { MAX_INVISIBLE_TIME_MS } from '../../consumer/config/options.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { Outcome } from './endpoint.js'
import { Endpoint } from './endpoint.js'
import { AUTO } from './media-type.js'
import type { RequestSettings } from './request.js'
import { requestOf } from './request.js'
import type { Route } from './route.js'

const MAX_BACKOFF_MS = 2 * 3_600_000
/** Lets a call's own time limit end it before the consumer's limits do. */
const GRACE_MS = 5_000

/** These describe the endpoint, and other statuses may describe one message. */
const UNAVAILABLE = new Set([429, 502, 503, 504])
/** After so many calls in a row have found the endpoint unavailable, it counts as down. */
const DOWN_AFTER = 5
const FIRST_PAUSE_MS = 1_000
const MAX_PAUSE_MS = 30_000

export interface PushOptions extends RequestSettings {
  readonly url: URL
  /** The pusher closes it. */
  readonly route: Route
  readonly concurrency: number
  readonly timeoutMs: number
  /** Including the first; undefined for the limit of the group. */
  readonly attempts: number | undefined
  /** The delay of the first retry, which doubles with each further one. */
  readonly backoffMs: number
  /** How many messages to post with success. */
  readonly count: number
}

interface Pausable {
  pause(): void
  resume(): void
}

/** The listener of a POP consumer that posts each message to one URL. */
export class Pusher implements Disposable {
  /** The calls that have failed. */
  failures = 0
  readonly #options: PushOptions
  readonly #endpoint: Endpoint
  readonly #retryAfterMs = new WeakMap<MessageExt, number>()
  /** The calls that have succeeded, or still may. */
  #counted = 0
  #isPaused = false
  #unavailableInARow = 0
  #pauseMs = FIRST_PAUSE_MS
  #pause: NodeJS.Timeout | undefined

  constructor(options: PushOptions) {
    this.#options = options
    this.#endpoint = new Endpoint(options.url, options.route.agent, options.timeoutMs)
  }

  /** The options that its consumer needs. */
  get consumerOptions() {
    const { concurrency, timeoutMs, attempts } = this.#options
    return {
      consumeMode: 'POP',
      consumeThreadMax: concurrency,
      consumeTimeoutMs: timeoutMs + GRACE_MS,
      awaitTerminationMillisWhenShutdown: timeoutMs + GRACE_MS,
      retry: { attempts, backoff: (attempt, message) => this.#backoffMs(attempt, message) }
    } satisfies Partial<PushConsumerOptions>
  }

  /**
   * Resolves if the endpoint has responded with a 2xx.
   *
   * @param consumer is paused while the endpoint is down, so that a backlog does not spend its attempts on that,
   * and while the calls in progress could complete the count
   * @throws Error with the status, or the reason why there is none
   */
  async post(message: MessageExt, consumer: Pausable): Promise<void> {
    this.#counted++
    this.#pauseOrResume(consumer)
    try {
      await this.#call(message, consumer)
    } catch (error) {
      this.#counted--
      this.#pauseOrResume(consumer)
      throw error
    }
  }

  async #call(message: MessageExt, consumer: Pausable): Promise<void> {
    const outcome = await this.#endpoint.post(requestOf(message, this.#options))
    const { status } = outcome
    const retryAfterMs = status === undefined ? 0 : outcome.retryAfterMs
    if (status === undefined || UNAVAILABLE.has(status)) this.#noteUnavailable(consumer, retryAfterMs)
    else {
      this.#unavailableInARow = 0
      this.#pauseMs = FIRST_PAUSE_MS
    }
    if (status !== undefined && status >= 200 && status < 300) return
    this.failures++
    this.#retryAfterMs.set(message, retryAfterMs)
    throw Object.assign(new Error(reasonOf(outcome, this.#options)), { name: 'WebhookError' })
  }

  /** Call it after the consumer's shutdown. */
  [Symbol.dispose](): void {
    clearTimeout(this.#pause)
    this.#options.route[Symbol.dispose]()
  }

  /** `Retry-After` can only lengthen it, or a short one would use up all attempts in a short outage. */
  #backoffMs(attempt: number, message: MessageExt): number {
    const { backoffMs } = this.#options
    const ownMs = Math.min(backoffMs * 2 ** (attempt - 1), Math.max(backoffMs, MAX_BACKOFF_MS))
    const wantedMs = this.#retryAfterMs.get(message) ?? 0
    return Math.min(Math.max(ownMs, wantedMs), MAX_INVISIBLE_TIME_MS)
  }

  #noteUnavailable(consumer: Pausable, retryAfterMs: number): void {
    if (++this.#unavailableInARow < DOWN_AFTER || this.#pause !== undefined) return
    const pauseMs = Math.min(Math.max(this.#pauseMs, retryAfterMs), MAX_PAUSE_MS)
    this.#pauseMs = pauseMs * 2
    this.#pause = setTimeout(() => {
      this.#pause = undefined
      this.#pauseOrResume(consumer)
    }, pauseMs)
  }

  #pauseOrResume(consumer: Pausable): void {
    const mustPause = this.#pause !== undefined || this.#counted >= this.#options.count
    if (mustPause === this.#isPaused) return
    this.#isPaused = mustPause
    if (mustPause) consumer.pause()
    else consumer.resume()
  }
}

function reasonOf(outcome: Outcome, { route, contentType }: PushOptions): string {
  if (outcome.status === undefined) return `the endpoint did not respond (${outcome.cause})${route.note}`
  const { status } = outcome
  const reason = `the endpoint responded with status ${status} ${STATUS_CODES[status] ?? ''}`.trimEnd()
  if (status === 407) return reason + route.note
  if (status === 415) {
    const other = contentType === AUTO ? '' : `, or pass --content-type ${AUTO}`
    return `${reason}; name its type with --content-type${other}`
  }
  return status >= 300 && status < 400 ? `${reason}; redirects are not followed, so name the final URL` : reason
}
