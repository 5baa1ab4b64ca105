import { RETENTION_MS } from '../system/settings.js'
import type { SentMessage } from './message.js'
import { DAY, type Timeline } from './time.js'
import type { Entry } from './topic.js'

/** How long one incarnation of a topic must keep its messages, and may serve them. */
export class Retention {
  /** As it was last confirmed; `undefined` without one. */
  ownMs: number | undefined
  /** A purge of the entries that were stored before this time has been requested. */
  purgeRequestedTo = -Infinity
  /** Whether messages may be in the archive. */
  hasOutlivedLog: boolean
  readonly #defaultMs: number
  /** These were old enough under an earlier retention. */
  readonly #excused = new Set<SentMessage>()
  readonly #purged = new Set<string>()

  constructor(topic: string) {
    this.#defaultMs = topic.startsWith('%DLQ%') ? 14 * DAY : RETENTION_MS
    this.hasOutlivedLog = this.#ms > RETENTION_MS
  }

  get #ms(): number {
    return this.ownMs ?? this.#defaultMs
  }

  get hasPurged(): boolean {
    return this.#purged.size > 0
  }

  /** @param messages all that may be in the topic */
  changed(ownMs: number | undefined, messages: Iterable<SentMessage>, time: Timeline): void {
    for (const message of messages) if (time.mostSince(message.sentAt) >= this.#ms) this.#excused.add(message)
    this.ownMs = ownMs
    this.hasOutlivedLog ||= this.#ms > RETENTION_MS
  }

  purgeConfirmed(entries: readonly Entry[]): void {
    for (const entry of entries) this.#purged.add(identityOf(entry))
  }

  isPurged(entry: Entry): boolean {
    return this.#purged.has(identityOf(entry))
  }

  mayHaveDropped(entry: Entry, time: Timeline, hadFullDisk: boolean): boolean {
    return this.mayHaveExpired(entry, time, hadFullDisk) || entry.storedAt < this.purgeRequestedTo
  }

  /** @param hadFullDisk then no retention is certain to be longer than the log's */
  mayHaveExpired({ message }: Entry, time: Timeline, hadFullDisk: boolean): boolean {
    const ms = hadFullDisk ? Math.min(this.#ms, RETENTION_MS) : this.#ms
    return time.mostSince(message.sentAt) >= ms || this.#excused.has(message)
  }
}

/** With its time, because a delayed message that a power cut took is stored again at the same place. */
function identityOf({ message, queueId, offset, storedAt }: Entry): string {
  return [message.id, queueId, offset, storedAt].join()
}
