import type { MessageExt } from '../../message/message-ext.js'
import type { MessageList } from '../../message/message-list.js'

/** The messages `[start, end)` of a list. Runs are linked, because thousands of ordering keys may have only one each. */
interface Run {
  readonly list: MessageList
  start: number
  readonly end: number
  next: Run | undefined
}

/** Messages that wait for their delivery, in order. Each is taken from its list once, when it is first looked at. */
export class WaitingMessages {
  /** The first messages, which {@link peek} has taken from their lists. */
  #ahead: MessageExt[] | undefined
  #first: Run | undefined
  #last: Run | undefined
  #length = 0

  constructor(list?: MessageList) {
    if (list !== undefined) this.add(list, 0, list.length)
  }

  get length(): number {
    return this.#length
  }

  add(list: MessageList, start: number, end: number): void {
    const run = { list, start, end, next: undefined }
    if (this.#last === undefined) this.#first = run
    else this.#last.next = run
    this.#last = run
    this.#length += end - start
  }

  /** The next messages, at most `count`. The array belongs to the caller once it has called {@link skip} for them. */
  peek(count: number): MessageExt[] {
    let ahead = this.#ahead ?? this.#takeFromFirst(count)
    while (ahead.length < count && this.#first !== undefined) {
      const next = this.#takeFromFirst(count - ahead.length)
      // One copy is quicker than growing several times, unless many small runs follow each other.
      if (next.length > ahead.length) ahead = ahead.concat(next)
      else for (const message of next) ahead.push(message)
    }
    this.#ahead = ahead
    return ahead.length > count ? ahead.slice(0, count) : ahead
  }

  /** Removes the first `count` messages, which {@link peek} must have returned. */
  skip(count: number): void {
    this.#length -= count
    this.#ahead = this.#ahead?.length === count ? undefined : this.#ahead?.slice(count)
  }

  /** Puts messages in front of all others. */
  putBack(messages: readonly MessageExt[]): void {
    const list = [...messages, ...(this.#ahead ?? [])]
    this.#first = { list, start: 0, end: list.length, next: this.#first }
    this.#last ??= this.#first
    this.#ahead = undefined
    this.#length += messages.length
  }

  #takeFromFirst(count: number): MessageExt[] {
    const run = this.#first
    if (run === undefined) return []
    const { start } = run
    run.start = Math.min(run.end, start + count)
    if (run.start === run.end) this.#first = run.next
    if (this.#first === undefined) this.#last = undefined
    return run.list.slice(start, run.start)
  }
}
