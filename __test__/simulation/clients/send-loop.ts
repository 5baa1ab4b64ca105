import { setTimeout as sleep } from 'node:timers/promises'
import { type MessageQueue, type RocketMQError, WriteError } from '../../../ts/index.js'
import type { SentMessage } from '../model/message.js'
import { type Outcome, SENDS, track } from '../steps/sends.js'
import type { World } from '../world.js'
import { decide, toInit } from './producers.js'
import { SERVICE_TOPIC } from './service.js'

export const KEYED_WAYS = ['plain', 'callback', 'sendBatch', 'stream'] as const
export const WAYS = [...KEYED_WAYS, 'transaction'] as const

const PAUSE_MS = 200
/** Just below the default timeout, for which a send waits at a master that hangs. */
const HELD_UP_MS = 2500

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
    private readonly way: (typeof WAYS)[number],
    readonly key?: { readonly name: string; readonly queue: MessageQueue }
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
      const round = this.#sendRound()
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

  /** Two messages at once, so that one could overtake the other. Resolves with the first failure. */
  async #sendRound(): Promise<string | undefined> {
    const { world } = this
    const messages = Array.from({ length: 2 }, () => world.model.createMessage({ topic: SERVICE_TOPIC }))
    if (this.key !== undefined) for (const message of messages) message.key = this.key.name
    this.messages.push(...messages)
    const tracked = this.#send(messages).map((sent, at) => {
      sent.catch((error: RocketMQError) => (messages[at]!.isReportedUnstored = saysUnstored(error, messages[at]!)))
      return track(world, messages[at]!, sent)
    })
    await Promise.all(tracked)
    return messages.find(({ failure }) => failure !== undefined)?.failure
  }

  #send(messages: SentMessage[]): Promise<Outcome>[] {
    const { producer, transactional } = this.world.service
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
