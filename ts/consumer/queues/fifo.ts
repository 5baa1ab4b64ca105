/** The list is compacted after this many items have left it. */
const COMPACT_AFTER = 256

/** A queue whose `shift()` seldom moves the other items. It lets go of an item at once, because a message keeps its response in memory. */
export class Fifo<T> {
  #items: (T | undefined)[] = []
  #start = 0

  get length(): number {
    return this.#items.length - this.#start
  }

  get first(): T | undefined {
    return this.length === 0 ? undefined : this.#items[this.#start]
  }

  push(item: T): void {
    this.#items.push(item)
  }

  unshift(item: T): void {
    if (this.#start === 0) this.#items.unshift(item)
    else this.#items[--this.#start] = item
  }

  /** Removes the first item. It must have one. */
  shift(): T {
    const item = this.#items[this.#start]!
    this.#items[this.#start++] = undefined
    if (this.#start === COMPACT_AFTER) this.replace(this.toArray())
    return item
  }

  toArray(): T[] {
    return this.#items.slice(this.#start) as T[]
  }

  replace(items: T[]): void {
    this.#items = items
    this.#start = 0
  }
}
