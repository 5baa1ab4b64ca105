/** What the lite topics of one parent have promised. */
import { Violation } from '../oracle/violation.js'
import { DAY, type Instant, type Timeline } from './time.js'

export const EXPIRATION_MS = 3 * DAY

export interface LiteMessage {
  readonly body: string
  readonly name: string
  readonly sentAt: Instant
  /** It was acknowledged to its sender or read, and its lite topic cannot have expired since. */
  isRequired: boolean
  /** Known once it was read. */
  offset?: number
  /** By group: its ack was sent, or is as safe as a message. */
  readonly acks: Map<string, 'sent' | 'confirmed'>
}

/** A record as a pop or a read has returned it. */
export interface LiteRecord {
  readonly body: string
  readonly name: string
  readonly offset: number
}

export class LiteModel {
  readonly #messages = new Map<string, LiteMessage>()

  constructor(private readonly time: Timeline) {}

  create(name: string): LiteMessage {
    this.noteExpiries()
    const body = `${name}#${this.#messages.size}`
    const message = { body, name, sentAt: this.time.now, isRequired: false, acks: new Map() }
    this.#messages.set(body, message)
    return message
  }

  required(name?: string): LiteMessage[] {
    return [...this.#messages.values()].filter(each => each.isRequired && (name ?? each.name) === each.name)
  }

  /** Releases the messages of the names that may have been idle for long enough, or all of them. */
  noteExpiries(all = false): void {
    for (const name of new Set(this.required().map(each => each.name))) {
      const messages = this.required(name)
      if (!all && this.time.mostSince(messages.at(-1)!.sentAt) < EXPIRATION_MS) continue
      for (const message of messages) message.isRequired = false
    }
  }

  /** Checks consecutive records of one name, and returns their messages. */
  seen(records: readonly LiteRecord[]): LiteMessage[] {
    return records.map(({ body, name, offset }, at) => {
      const message = this.#messages.get(body)
      if (message?.name !== name) throw new Violation('intact', `${body} arrived in lite topic ${name}`)
      if (offset !== records[0]!.offset + at) throw new Violation('order', `${body} follows a gap, at offset ${offset}`)
      if ((message.offset ??= offset) !== offset) {
        throw new Violation('once', `${body} is at offsets ${message.offset} and ${offset}`)
      }
      return message
    })
  }

  /** Checks everything that a lite topic holds. */
  checkWhole(name: string, records: readonly LiteRecord[]): void {
    const required = this.seen(records).filter(({ isRequired }) => isRequired)
    const [have, want] = [required, this.required(name)].map(list => list.map(({ body }) => body).join(' '))
    if (have !== want) throw new Violation('stored', `lite topic ${name} has "${have}" instead of "${want}"`)
  }

  /** Checks the batch of one name that a group has popped. */
  checkBatch(group: string, records: readonly LiteRecord[]): LiteMessage[] {
    const batch = this.seen(records)
    const repeated = batch.find(({ acks, isRequired }) => isRequired && acks.get(group) === 'confirmed')
    if (repeated) throw new Violation('invisible', `${group} got ${repeated.body} again after its ack was confirmed`)
    const first = batch.find(({ isRequired }) => isRequired)
    const earlier =
      first === undefined ? [] : this.required(first.name).slice(0, this.required(first.name).indexOf(first))
    const skipped = earlier.find(({ acks }) => !acks.has(group))
    if (skipped) throw new Violation('order', `${group} got ${first!.body} before it acknowledged ${skipped.body}`)
    return batch
  }
}
