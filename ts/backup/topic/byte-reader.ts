const NOTHING = Buffer.alloc(0)

/** Reads a stream of chunks by lengths. It copies only what spans two chunks. */
export class ByteReader implements AsyncDisposable {
  /** How many bytes were skipped so far. */
  position = 0
  readonly #chunks: AsyncIterator<Buffer>
  #current: Buffer = NOTHING
  /** The rest of a chunk whose first bytes were joined to the current ones. */
  #following: Buffer = NOTHING

  constructor(chunks: AsyncIterable<Buffer>) {
    this.#chunks = chunks[Symbol.asyncIterator]()
  }

  /** The next bytes, which stay unread. There are at least `count`, unless the stream ends before. */
  async peek(count: number): Promise<Buffer> {
    if (this.#current.length === 0) this.#current = (await this.#nextChunk()) ?? NOTHING
    if (this.#current.length >= count) return this.#current
    const parts = [this.#current]
    for (let missing = count - this.#current.length; missing > 0;) {
      const chunk = await this.#nextChunk()
      if (chunk === undefined) break
      parts.push(chunk.subarray(0, missing))
      this.#following = chunk.subarray(missing)
      missing -= chunk.length
    }
    this.#current = Buffer.concat(parts)
    return this.#current
  }

  /** Moves forward to a position, or to the end of the stream if that comes first. */
  async skipTo(position: number): Promise<void> {
    while (this.position < position) {
      const count = Math.min((await this.peek(1)).length, position - this.position)
      if (count === 0) return
      this.#current = this.#current.subarray(count)
      this.position += count
    }
  }

  /** Reads the bytes before the next line feed, and passes that too. */
  async line(): Promise<Buffer> {
    const parts: Buffer[] = []
    for (let bytes = await this.peek(1); bytes.length > 0; bytes = await this.peek(1)) {
      const end = bytes.indexOf('\n')
      parts.push(end < 0 ? bytes : bytes.subarray(0, end))
      await this.skipTo(this.position + (end < 0 ? bytes.length : end + 1))
      if (end >= 0) break
    }
    return Buffer.concat(parts)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return?.()
  }

  async #nextChunk(): Promise<Buffer | undefined> {
    let chunk = this.#following
    this.#following = NOTHING
    while (chunk.length === 0) {
      const next = await this.#chunks.next()
      if (next.done === true) return undefined
      chunk = next.value
    }
    return chunk
  }
}
