/** The key of a list that has several. */
export const ANY_KEY = ''

/** Whether two sends have to keep their order by their keys. */
export function sharesKey(one: string | undefined, other: string | undefined): boolean {
  if (one === undefined || other === undefined) return false
  return one === other || one === ANY_KEY || other === ANY_KEY
}

/**
 * The attempts of a send queue that are in flight, by the serials of their sends. Nearly always the oldest ends first.
 */
export class Flight {
  /** Where they went. */
  address: string | undefined = undefined
  readonly #serials: number[] = []
  readonly #keys: (string | undefined)[] = []
  /** Those that a later send with their key was stored before. */
  #overtaken: Set<number> | undefined

  get isEmpty(): boolean {
    return this.#serials.length === 0
  }

  add(serial: number, key: string | undefined, address: string | undefined): void {
    this.address = address
    this.#serials.push(serial)
    this.#keys.push(key)
  }

  isOvertaken(serial: number): boolean {
    return this.#overtaken?.has(serial) === true
  }

  /** Returns the key of the attempt. */
  remove(serial: number, isStored: boolean): string | undefined {
    const serials = this.#serials
    const keys = this.#keys
    this.#overtaken?.delete(serial)
    if (serials[0] === serial) {
      serials.shift()
      return keys.shift()
    }
    const index = serials.indexOf(serial)
    serials.splice(index, 1)
    const [key] = keys.splice(index, 1)
    if (!isStored) return key
    for (let earlier = 0; earlier < index; earlier++) {
      if (sharesKey(keys[earlier], key)) (this.#overtaken ??= new Set()).add(serials[earlier]!)
    }
    return key
  }
}
