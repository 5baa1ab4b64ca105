import { CLIENT_INNER_PRODUCER_GROUP } from '../../client/inner-producer.js'
import { toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { originOf } from '../../message/origin.js'
import { timers } from '../../timers.js'
import { type GroupRedelivery, republish } from '../messages/redelivery.js'
import { type AdminCallOptions, type AdminRequests, unlessRefused } from '../requests/requests.js'
import type { ReplayTarget } from './replay-target.js'

/** A killed process repeats at most one batch. */
const MAX_LETTERS = 100
const MAX_BYTES = 1024 * 1024
/** After a slower batch the next is smaller, because a replay obeys its signal only between batches. */
const SLOW_BATCH_MS = 2_000

/** How the send of one dead letter has ended. */
export interface Outcome {
  readonly letter: MessageExt
  readonly error?: Error
  /** See {@link GroupRedelivery.send}. */
  readonly diverted?: MessageExt | undefined
}

/** Decides which dead letters can be in flight together without losing their order, and sends them. */
export class ReplayBatches {
  readonly #requests: AdminRequests
  readonly #target: ReplayTarget
  readonly #redelivery: GroupRedelivery | undefined
  readonly #maxSize: number
  /** By topic. */
  readonly #keepsOrder = new Map<string, boolean>()
  /** It begins at one, so that a missing permission or a diverted copy shows before many are sent. */
  #size = 1

  /** @param grows false keeps every batch at one dead letter */
  constructor(requests: AdminRequests, target: ReplayTarget, grows: boolean) {
    this.#maxSize = grows ? MAX_LETTERS : 1
    this.#requests = requests
    this.#target = target
    this.#redelivery = target.redelivery
  }

  /** Splits dead letters into batches. Send each before asking for the next. */
  async *split(
    letters: AsyncIterable<MessageExt>,
    options: AdminCallOptions
  ): AsyncGenerator<MessageExt[], void, void> {
    let batch: MessageExt[] = []
    for await (const letter of letters) {
      const isAlone = this.#size === 1 || !(await this.#mayOverlap(letter, options))
      if (batch.length > 0 && (isAlone || batch.some(earlier => this.#mustFollow(letter, earlier)))) {
        yield batch
        batch = []
      }
      batch.push(letter)
      const bytes = batch.reduce((sum, { bodyLength }) => sum + bodyLength, 0)
      if (!isAlone && batch.length < this.#size && bytes < MAX_BYTES) continue
      yield batch
      batch = []
    }
    if (batch.length > 0) yield batch
  }

  /** Sends a batch, and waits until every send has ended. */
  async send(batch: readonly MessageExt[]): Promise<Outcome[]> {
    const startMs = timers.now()
    // For each batch, because a topic may be deleted during a long replay.
    const errors = await this.#target.check(batch, {})
    const outcomes = await Promise.all(
      batch.map(async letter => {
        const error = errors.get(letter)
        return error === undefined ? this.#sendOne(letter) : { letter, error }
      })
    )
    if (timers.now() - startMs > SLOW_BATCH_MS) this.#size = Math.ceil(batch.length / 2)
    else this.#size = Math.min(Math.max(this.#size, 2 * batch.length), this.#maxSize)
    return outcomes
  }

  /** It takes no signal: a copy in flight arrives anyway, and unless that is recorded the next call sends it again. */
  async #sendOne(letter: MessageExt): Promise<Outcome> {
    const topic = this.#topicOf(letter)
    const overlaps = topic !== undefined && this.#keepsOrder.get(topic) === true
    try {
      if (this.#redelivery === undefined) await republish(this.#requests, letter, { overlaps })
      const sent = await this.#redelivery?.send(letter.withTopic(letter.storedTopic), { overlaps })
      return { letter, diverted: sent?.diverted }
    } catch (error) {
      return { letter, error: toError(error) }
    }
  }

  /** A send may fail while a later one succeeds, which must not reorder the messages of a key in their topic. */
  #mustFollow(letter: MessageExt, earlier: MessageExt): boolean {
    if (letter.queueOffsetNumber === earlier.queueOffsetNumber) return true
    const key = keyOf(letter)
    return this.#redelivery === undefined && key !== undefined && key === keyOf(earlier)
  }

  /** Apache's broker reorders the sends of a connection, and any broker may reorder send-backs. */
  async #mayOverlap(letter: MessageExt, options: AdminCallOptions): Promise<boolean> {
    const topic = this.#topicOf(letter)
    if (topic === undefined) return false
    if (!this.#keepsOrder.has(topic)) {
      const masters = await unlessRefused(this.#requests.mastersOf(topic, options))
      // The first copy may create the topic, and otherwise reports what is wrong with it.
      if (masters === undefined) return false
      const checks = await Promise.all(masters.map(({ address }) => this.#checksOrder(address)))
      this.#keepsOrder.set(topic, checks.every(Boolean))
    }
    return this.#keepsOrder.get(topic)!
  }

  /** Where its copy goes; undefined if it is sent back, or names no topic. */
  #topicOf(letter: MessageExt): string | undefined {
    return this.#redelivery === undefined ? originOf(letter) : this.#redelivery.topic
  }

  async #checksOrder(address: string): Promise<boolean> {
    const { features } = this.#requests.instance
    if (features.of(address) === undefined) {
      const { timeoutMs } = this.#requests.limits({})
      // Single sends can avoid a broker that does not respond, and report it if they cannot.
      await features.learnMore(address, CLIENT_INNER_PRODUCER_GROUP, timeoutMs).catch(() => undefined)
    }
    return features.of(address)?.isOwn === true
  }
}

function keyOf({ liteTopic, orderingKey }: MessageExt): string | undefined {
  return liteTopic ?? orderingKey
}
