/** A binary heap. An item's rank must not change while it is in here. */
export class Heap<T> {
  readonly #items: T[] = []
  readonly #isBefore: (a: T, b: T) => boolean

  constructor(isBefore: (a: T, b: T) => boolean) {
    this.#isBefore = isBefore
  }

  get first(): T | undefined {
    return this.#items[0]
  }

  /** In no particular order. */
  get items(): readonly T[] {
    return this.#items
  }

  push(item: T): void {
    const items = this.#items
    let at = items.length
    for (let parent; at > 0 && this.#isBefore(item, items[(parent = (at - 1) >> 1)]!); at = parent)
      items[at] = items[parent]!
    items[at] = item
  }

  /** Removes and returns the first item. */
  shift(): T | undefined {
    const items = this.#items
    const [first, last] = [items[0], items.pop()!]
    if (items.length === 0) return first
    let at = 0
    for (let child = 1; child < items.length; at = child, child = 2 * at + 1) {
      if (child + 1 < items.length && this.#isBefore(items[child + 1]!, items[child]!)) child++
      if (!this.#isBefore(items[child]!, last)) break
      items[at] = items[child]!
    }
    items[at] = last
    return first
  }
}
