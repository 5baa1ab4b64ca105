import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises'
import { type MessageQueue, type Producer, type RocketMQError, WriteError } from '../../../ts/index.js'
import type { SentMessage } from '../model/message.js'
import { type Outcome, SENDS, track } from '../steps/sends.js'
import type { World } from '../world.js'
import { decide, toInit } from './producers.js'
import { SERVICE_TOPIC } from './service.js'

const COMMON_WAYS = ['plain', 'callback', 'sendBatch', 'stream'] as const
export const KEYED_WAYS = [...COMMON_WAYS, 'oneway'] as const
export const UNKEYED_WAYS = [...COMMON_WAYS, 'transaction'] as const
export type Way = (typeof KEYED_WAYS | typeof UNKEYED_WAYS)[number]

const PAUSE_MS = 200
/** Just below the default timeout, for which a send waits at a master that hangs. */
const HELD_UP_MS = 2500
/** Two messages at once, so that one could overtake the other. */
const MESSAGES_PER_TICK = 2
const BURST_MESSAGES = 8
const ROUNDS_PER_BURST = 3

/** Priorities would split a list into requests, of which only some might fail. */
const withoutPriority = (message: SentMessage) => ({ ...toInit(message), priority: undefined })

/** Keeps sending in one way, with one key or none, and counts the rounds that fail or are held up. */
export class SendLoop {
  readonly messages: SentMessage[] = []
  /** How many rounds in a row were acknowledged promptly. */
  streak = 0
  /** Describes each of the other rounds, unless the machine's load explains it. */
  readonly setbacks: string[] = []
  #isStopped = false
  readonly #ended: Promise<void>

  constructor(
    private readonly world: World,
    readonly way: Way,
    readonly key?: { readonly name: string; readonly queue: MessageQueue },
    private readonly producer: Producer = world.service.producer
  ) {
    this.#ended = this.#run().catch((error: unknown) => world.wait.fail(error))
  }

  /** Resolves when all its sends have ended. */
  stop(): Promise<void> {
    this.#isStopped = true
    return this.#ended
  }

  toString(): string {
    return `"${this.way}" ${this.key ? `with a key of ${this.key.queue.brokerName}` : 'without a key'}`
  }

  async #run(): Promise<void> {
    const rounds = []
    while (!this.#isStopped) {
      const began = performance.now()
      const isBurst: boolean = this.way !== 'transaction' && rounds.length % ROUNDS_PER_BURST === 1
      const round = this.#sendRound(isBurst ? BURST_MESSAGES : MESSAGES_PER_TICK)
      rounds.push(round)
      const problem = await Promise.race([round, sleep(HELD_UP_MS, 'held up', { ref: false })])
      this.streak = problem === undefined ? this.streak + 1 : 0
      if (problem !== undefined) this.#noteSetback(problem, began)
      // A list promises no order against sends that begin before it has ended.
      if (this.key !== undefined) await round
      await sleep(PAUSE_MS)
    }
    await Promise.all(rounds)
  }

  #noteSetback(problem: string, began: number): void {
    const isExcused = this.world.masters.stoodStillSince(began)
    this.world.trace.count(isExcused ? 'setback excused' : 'setback', `${this}: ${problem}`)
    if (!isExcused) this.setbacks.push(problem)
  }

  /** Resolves with the first failure. */
  async #sendRound(count: number): Promise<string | undefined> {
    const { world, way } = this
    const began = performance.now()
    const messages = Array.from({ length: count }, () => world.model.createMessage({ topic: SERVICE_TOPIC }))
    if (this.key !== undefined) for (const message of messages) message.key = this.key.name
    this.messages.push(...messages)
    // A one-way round ends with an ordinary send, which must not overtake the others and shows when they have arrived.
    const oneway = way === 'oneway' ? messages.slice(0, -1) : []
    // Two lists or streams promise no order between them, so those get a whole burst at once.
    const perTick = way === 'sendBatch' || way === 'stream' ? count : MESSAGES_PER_TICK
    const tracked = []
    for (let at = 0; at < count; at += perTick) {
      // The later sends of a burst find a request in flight.
      if (at > 0) await nextTick()
      const part = messages.slice(at, at + perTick)
      tracked.push(...this.#send(part, oneway).map((sent, index) => this.#track(part[index]!, sent)))
    }
    await Promise.all(tracked)
    this.#noteExcuses(messages, oneway, began)
    return messages.find(message => message.failure !== undefined && !oneway.includes(message))?.failure
  }

  #track(message: SentMessage, sent: Promise<Outcome>): Promise<void> {
    sent.catch((error: RocketMQError) => (message.isReportedUnstored = saysUnstored(error, message)))
    return track(this.world, message, sent)
  }

  /** The exceptions of "Order" in docs/reference/producer-reference.md, for a round that has ended. */
  #noteExcuses(messages: readonly SentMessage[], oneway: readonly SentMessage[], began: number): void {
    const { masters } = this.world
    const mayHaveTimedOut = performance.now() - began > HELD_UP_MS
    const unsure = masters.machines
      .filter(({ link }) => mayHaveTimedOut || link.closedAt > began)
      .map(({ name }) => name)
    // Only the order of keys is checked.
    const home = this.key?.queue.brokerName ?? ''
    for (const message of messages) {
      message.mayBeRepeatedOn = unsure.filter(name => masters.likeApache.includes(name))
      const isInDoubt = message.failure !== undefined && !message.isReportedUnstored
      // A one-way send has no number by which our broker could refuse the late send before it.
      const isUnchecked = masters.likeApache.includes(home) || this.way === 'oneway'
      message.mayBeLate = oneway.includes(message) ? unsure.includes(home) : isInDoubt && isUnchecked
    }
  }

  #send(messages: SentMessage[], oneway: readonly SentMessage[]): Promise<Outcome>[] {
    const { producer } = this
    const { transactional } = this.world.service
    if (this.way === 'oneway') {
      return messages.flatMap(each =>
        SENDS[oneway.includes(each) ? 'oneway' : 'plain'](producer, [withoutPriority(each)])
      )
    }
    if (this.way !== 'transaction') return SENDS[this.way](producer, messages.map(withoutPriority))
    return messages.map((message, at) => {
      const commits = at === 0
      message.transaction = { commits, undecidedFor: 0, asked: 0, decided: false }
      if (!commits) message.fate = 'cancelled'
      return transactional.sendMessageInTransaction(withoutPriority(message), () => decide(message))
    })
  }
}

/** The error of a stream speaks only for the message that it names. */
function saysUnstored(error: RocketMQError, { id }: SentMessage): boolean {
  if (error.mayBeStored === true) return false
  if (!(error instanceof WriteError)) return true
  return (error.failedMessage as { properties: { id: string } }).properties.id === `${id}`
}
