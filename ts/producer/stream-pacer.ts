import type { Message } from '../message/message.js'

interface Write {
  readonly message: Message
  /** In the stream. */
  readonly position: number
}

let lastSeries = 0

/** Unique in this process, whose streams may share a connection. Never 0, which stands for none. */
function nextSeries(): number {
  return (lastSeries = (lastSeries % 0x7fff_ffff) + 1)
}

/**
 * Fits a stream to the rate of a quota. After a refusal nothing is sent until all sends in flight have ended. Then the refused ones are
 * repeated in order, with half as many in flight as the broker has accepted meanwhile.
 */
export class StreamPacer<W extends Write> {
  /** The broker refuses the rest of a series after its first refusal, so the repetitions start a new one. */
  series = nextSeries()
  #inFlight = 0
  #window = Infinity
  /** What was refused since the stream last had nothing in flight. */
  #refused: { readonly write: W; readonly error: unknown }[] = []
  /** The acknowledgements since the first of those. */
  #accepted = 0
  /** In order, once nothing is refused. */
  #waiting: W[] = []

  /** Whether a new write would be sent at once. */
  get hasRoom(): boolean {
    return this.#isOpen && this.#waiting.length === 0
  }

  get #isOpen(): boolean {
    return this.#refused.length === 0 && this.#inFlight < this.#window
  }

  /** Whether to send a new write now. Otherwise it comes from {@link next} later. */
  admit(write: W): boolean {
    const isAdmitted = this.hasRoom
    if (isAdmitted) this.#inFlight++
    else this.#waiting.push(write)
    return isAdmitted
  }

  refused(write: W, error: unknown): void {
    this.#inFlight--
    if (this.#refused.push({ write, error }) === 1) this.#accepted = 0
  }

  /** @returns a refused write with the same key that this one has overtaken, which takes a new connection or master */
  acknowledged({ message, position }: W): { readonly write: W; readonly error: unknown } | undefined {
    this.#inFlight--
    this.#accepted++
    // The quota may have been raised.
    this.#window += 1 / this.#window
    const key = this.#refused.length === 0 ? undefined : keyOf(message)
    if (key === undefined) return undefined
    return this.#refused.find(({ write }) => write.position < position && keyOf(write.message) === key)
  }

  /** A write that has waited, and may be sent now. */
  next(): W | undefined {
    if (this.#refused.length > 0 && this.#inFlight === 0) {
      const refused = this.#refused.splice(0).map(({ write }) => write)
      this.#waiting = [...refused, ...this.#waiting].sort((a, b) => a.position - b.position)
      this.#window = Math.max(1, this.#accepted / 2)
      this.series = nextSeries()
    }
    const write = this.#isOpen ? this.#waiting.shift() : undefined
    if (write !== undefined) this.#inFlight++
    return write
  }
}

/** What a message keeps its order by within its topic, if anything. */
export function orderOf({ liteTopic, orderingKey }: Message): string | undefined {
  return liteTopic ?? orderingKey
}

function keyOf(message: Message): string | undefined {
  const key = orderOf(message)
  return key === undefined ? undefined : `${message.topic} ${key}`
}
