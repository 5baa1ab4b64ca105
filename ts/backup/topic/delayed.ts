import type { MessageExt } from '../../message/message-ext.js'

/** This many ids take about 20 MB. */
const MAX_IDS = 200_000

/**
 * Counts the delayed messages of a topic that were still waiting at the end of a log, from its records in their order.
 */
export class DelayedCount {
  /** False once there were too many to count. */
  isComplete = true
  readonly #waiting = new Set<string>()
  /** A timer and its recall are stored again until they are due, in either order. */
  readonly #recalled = new Set<string>()

  constructor(private readonly topic: string) {}

  get count(): number {
    return this.#waiting.size
  }

  /** Notes a record of a topic in which messages wait. */
  noteWaiting(record: MessageExt): void {
    const { msgId } = record
    if (record.getProperty('REAL_TOPIC') !== this.topic) return
    const recalled = record.getProperty('TIMER_DEL_UNIQKEY')?.replace(`${this.topic}+`, '')
    if (recalled !== undefined) {
      this.#waiting.delete(recalled)
      this.#add(this.#recalled, recalled)
    } else if (!this.#recalled.has(msgId)) {
      this.#add(this.#waiting, msgId)
    }
  }

  /** Notes a record of the topic itself. */
  noteDelivered(record: MessageExt): void {
    if (this.#waiting.size > 0) this.#waiting.delete(record.msgId)
  }

  #add(ids: Set<string>, id: string): void {
    // A part of a string keeps the whole in memory, so the set gets a copy.
    if (ids.size < MAX_IDS) ids.add(Buffer.from(id).toString())
    else this.isComplete = false
  }
}
