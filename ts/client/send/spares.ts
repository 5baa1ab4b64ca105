/**
 * Large buffers that wait to be used again. A busy producer needs as many as it has in flight, and new ones cost it
 * page faults and garbage collections. They are held weakly, so that an idle process gets the memory back.
 */
export class Spares<T> {
  #list = new WeakRef<T[]>([])

  take(): T | undefined {
    return this.#list.deref()?.pop()
  }

  add(spare: T): void {
    const list = this.#list.deref()
    if (list === undefined) this.#list = new WeakRef([spare])
    else list.push(spare)
  }
}
