/** Messages that are sent on and on while a test changes what is around them. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Producer } from '../../../ts/index.js'
import { bodyOf } from './bodies.js'
import type { SentRow } from './client.js'
import { sentRow } from './native-client.js'

/** What is sent, and how much of it at once. */
export interface LoadOptions {
  readonly topic: string
  readonly bytes: number
  /** So many messages are on their way at once. */
  readonly senders: number
  /** How long each sender rests after a message; not at all by default. */
  readonly pauseMs?: number
}

/** Sends one message after the other until it is stopped; one that fails is not sent again. */
export class Load {
  readonly acknowledged: SentRow[] = []
  readonly #senders: Promise<unknown>
  #index = 0
  #stopped = false

  constructor(producer: Producer, options: LoadOptions) {
    this.#senders = Promise.all(Array.from({ length: options.senders }, () => this.#send(producer, options)))
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#senders
  }

  async #send(producer: Producer, { topic, bytes, pauseMs }: LoadOptions): Promise<void> {
    while (!this.#stopped) {
      const index = ++this.#index
      const sent = await producer.send({ topic, body: bodyOf(index, bytes) }).catch(() => undefined)
      if (sent !== undefined) this.acknowledged.push(sentRow(index, sent))
      if (pauseMs !== undefined) await pause(pauseMs)
    }
  }
}
