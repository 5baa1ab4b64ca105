import type { ClientInstance } from '../../client/client-instance.js'
import { noteQueueOf, pinQueueOf } from '../../client/pin-queue.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { OffsetStore } from './store.js'

/** How a member starts a group. */
export interface PinOptions {
  /** Whether offsets move only when the application commits. */
  readonly explicitCommit: boolean
  readonly startsAtTimestamp: boolean
}

/**
 * Stores where a new group starts in each queue. Such a pin is the queue's first offset only where the member would
 * commit that offset by itself. Any other must not pass for a commit, so it is kept apart, as the offset of a queue
 * that does not exist.
 */
export class Pins {
  /** The keys of the queues that the application has chosen; undefined if the group shares out all queues. */
  assigned: ReadonlySet<string> | undefined
  readonly #routes: ClientInstance['routes']
  readonly #offsets: OffsetStore
  /**
   * Whether the pins stand in for the offsets until the application commits. They never do for its own store, which
   * alone says whether the group is new.
   */
  readonly #replaceOffsets: boolean
  /** A time gives the same start again, and a program that has never committed may be run with another time. */
  readonly #keepsEarlierPins: boolean

  constructor(routes: ClientInstance['routes'], offsets: OffsetStore, options: PinOptions) {
    this.#routes = routes
    this.#offsets = offsets
    this.#replaceOffsets = options.explicitCommit && offsets.pinStore === offsets
    this.#keepsEarlierPins = this.#replaceOffsets && !options.startsAtTimestamp
  }

  /** Whether the time at which an earlier member has started still holds, as it does once it is the group's offset. */
  get keepsEarlierTime(): boolean {
    return !this.#replaceOffsets
  }

  /** Whether the group has an offset in the queue, or a pin that a new group keeps. */
  async has(mq: MessageQueue): Promise<boolean> {
    return (await this.#offsets.has(mq)) || (await this.readApart(mq, true)) >= 0
  }

  /** Whether it has one in any of these queues of a topic; see `OffsetStore#hasAny`. */
  hasAny(queues: readonly MessageQueue[]): Promise<boolean> {
    const places = this.#keepsEarlierPins ? queues.flatMap(mq => this.#placeOf(mq) ?? []) : []
    return this.#offsets.hasAny([...queues, ...places])
  }

  /** A pin that is not the queue's offset; −1 if there is none, or if this member starts a new group afresh. */
  async readApart(mq: MessageQueue, isNewGroup: boolean): Promise<number> {
    const place = this.#placeOf(mq)
    if (place === undefined || (isNewGroup && !this.#keepsEarlierPins)) return -1
    return Math.max(-1, (await this.#offsets.pinStore.read(place)) - 1)
  }

  async write(mq: MessageQueue, offset: number): Promise<void> {
    if (this.#isKeptApart(mq) && (await this.#writeApart(mq, offset))) return
    await this.#offsets.begin?.(mq, offset)
  }

  /** Whether the master of this queue can have a note; see `GroupAge`. An application's own store only gets commits. */
  keepsNotesBeside(mq: MessageQueue): boolean {
    return this.#offsets.begin !== undefined && this.#placeOf(mq) !== undefined
  }

  /** The time in the note of this queue's master, in epoch milliseconds. Brokers also return 0 for none. */
  async readNote(mq: MessageQueue): Promise<number | undefined> {
    const startMs = this.keepsNotesBeside(mq) ? await this.#offsets.read(noteQueueOf(mq)) : 0
    return startMs > 0 ? startMs : undefined
  }

  /** @returns false if the note has no place, or a broker has ignored it */
  async writeNote(mq: MessageQueue, startMs: number): Promise<boolean> {
    return this.keepsNotesBeside(mq) && this.#offsets.begin!(noteQueueOf(mq), Math.max(1, Math.floor(startMs)))
  }

  #isKeptApart({ key }: MessageQueue): boolean {
    return this.#replaceOffsets || this.#offsets.begin === undefined || this.assigned?.has(key) === false
  }

  /** @returns false if the pin has no place, or a broker has ignored it, as our earlier ones do in a recreated topic */
  async #writeApart(mq: MessageQueue, offset: number): Promise<boolean> {
    const place = this.#placeOf(mq)
    if (place === undefined) return false
    // Another member may have started at an earlier pin, and not have stored an offset yet.
    const earlier = this.#replaceOffsets ? -1 : await this.readApart(mq, false)
    return (earlier >= 0 && earlier <= offset) || this.#offsets.pinStore.begin!(place, offset + 1)
  }

  /** A static topic, whose queues name no real broker, has offsets only for the queues of its mapping. */
  #placeOf(mq: MessageQueue): MessageQueue | undefined {
    const hasPlace = this.#offsets.pinStore.begin !== undefined && this.#routes.brokerNameOf(mq) === mq.brokerName
    return hasPlace ? pinQueueOf(mq) : undefined
  }
}
