import type { ExtField, RemotingRequest, RemotingResponse, SendTemplate } from './types.js'

/** The token of a one-way request that nobody waits for. */
export const NO_TOKEN = 0xffffffff

/** Where a request waits that is no send. Sends have the subqueue of their template. */
export const enum Subqueue {
  BeforeSends = -1,
  BehindSends = -2
}

/** How a request waits for its response. */
export const enum Mode {
  Deadline = 0,
  IdleTimeout = 1,
  Oneway = 2
}

const enum Kind {
  Invoke = 2,
  Respond = 3,
  Pull = 4
}

const INITIAL_BYTES = 64 * 1024
/** A buffer that a large request grew beyond this is released. */
const KEEP_BYTES = 1024 * 1024
/** kind, record bytes, token, timeout. */
const HEAD_BYTES = 16
/** Up to this length, ASCII is copied faster by a loop than by a call into the runtime. */
const SHORT_TEXT = 48
const EMPTY = new Uint8Array(0)

/**
 * Appends requests to one reused buffer, so that all requests of a tick cross into Rust in one call. The layout, little
 * endian, is documented in `crates/node/src/submission.rs`.
 */
export class SubmissionWriter {
  #buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES)
  #view = new DataView(this.#buffer.buffer)
  #used = 0
  #records = 0

  /** @param omitsEmptyFields whether a header field with an empty value is left out */
  constructor(readonly omitsEmptyFields = false) {}

  /** Records written since the last `reset()`. */
  get records(): number {
    return this.#records
  }

  /** Bytes written since the last `reset()`. */
  get used(): number {
    return this.#used
  }

  /** The buffer; its first `used` bytes are the records. */
  get bytes(): Buffer {
    return this.#buffer
  }

  /** Discards what was written. */
  reset(): void {
    this.#used = 0
    this.#records = 0
    if (this.#buffer.length > KEEP_BYTES) this.#replace(INITIAL_BYTES)
  }

  /** Any request but a pull. */
  invoke(
    token: number,
    timeoutMs: number,
    mode: Mode,
    subqueue: Subqueue | SendTemplate,
    { code, extFields, body = EMPTY, remark = '' }: RemotingRequest
  ): void {
    const start = this.#begin(Kind.Invoke, token, timeoutMs)
    this.#int32(subqueue)
    this.#int32(mode)
    this.#int32(code)
    const counts = this.#skip(12)
    const remarkBytes = this.#text(remark)
    const extCount = this.#extFields(extFields)
    this.#bytes(body)
    this.#view.setUint32(counts, remarkBytes, true)
    this.#view.setUint32(counts + 4, extCount, true)
    this.#view.setUint32(counts + 8, body.length, true)
    this.#end(start)
  }

  /** The response to the broker's request `opaque`. */
  respond(opaque: number, response: RemotingResponse): void {
    const body = response.body ?? EMPTY
    const start = this.#begin(Kind.Respond, opaque, 0)
    this.#int32(response.code)
    const counts = this.#skip(12)
    const remarkBytes = this.#text(response.remark ?? '')
    const extCount = this.#extFields(response.extFields)
    this.#bytes(body)
    this.#view.setUint32(counts, remarkBytes, true)
    this.#view.setUint32(counts + 4, extCount, true)
    this.#view.setUint32(counts + 8, body.length, true)
    this.#end(start)
  }

  /** A pull. Messages whose tags are not in `tags` are dropped from the response; an empty list keeps all. */
  pull(
    token: number,
    timeoutMs: number,
    extFields: Readonly<Record<string, ExtField>>,
    tags: readonly string[] | undefined,
    roomBytes: number
  ): void {
    const start = this.#begin(Kind.Pull, token, timeoutMs)
    this.#int32(roomBytes)
    const counts = this.#skip(8)
    const extCount = this.#extFields(extFields)
    for (const tag of tags ?? []) {
      const length = this.#skip(4)
      const bytes = this.#text(tag)
      this.#view.setUint32(length, bytes, true)
    }
    this.#view.setUint32(counts, extCount, true)
    this.#view.setUint32(counts + 4, tags?.length ?? 0, true)
    this.#end(start)
  }

  #begin(kind: Kind, token: number, timeoutMs: number): number {
    this.#reserve(HEAD_BYTES)
    const start = this.#used
    this.#view.setUint32(start, kind, true)
    this.#view.setUint32(start + 8, token, true)
    this.#view.setUint32(start + 12, timeoutMs, true)
    this.#used = start + HEAD_BYTES
    return start
  }

  #end(start: number): void {
    this.#records++
    this.#view.setUint32(start + 4, this.#used - start, true)
  }

  #extFields(fields: Readonly<Record<string, ExtField>> | undefined): number {
    let count = 0
    for (const key in fields) {
      const value = fields[key]
      if (value === undefined || (value === '' && this.omitsEmptyFields)) continue
      const lengths = this.#skip(8)
      const keyBytes = this.#text(key)
      const valueBytes = this.#text(typeof value === 'string' ? value : String(value))
      this.#view.setUint32(lengths, keyBytes, true)
      this.#view.setUint32(lengths + 4, valueBytes, true)
      count++
    }
    return count
  }

  #int32(value: number): void {
    this.#reserve(4)
    this.#view.setInt32(this.#used, value, true)
    this.#used += 4
  }

  #skip(bytes: number): number {
    this.#reserve(bytes)
    const at = this.#used
    this.#used += bytes
    return at
  }

  #text(text: string): number {
    this.#reserve(text.length * 3)
    const buffer = this.#buffer
    const start = this.#used
    let bytes = 0
    if (text.length <= SHORT_TEXT) {
      for (let code; bytes < text.length && (code = text.charCodeAt(bytes)) < 0x80; bytes++)
        buffer[start + bytes] = code
    }
    if (bytes < text.length) bytes = buffer.write(text, start, 'utf8')
    this.#used += bytes
    return bytes
  }

  #bytes(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#buffer.set(bytes, this.#used)
    this.#used += bytes.length
  }

  #reserve(bytes: number): void {
    const needed = this.#used + bytes
    if (needed <= this.#buffer.length) return
    let capacity = this.#buffer.length * 2
    while (capacity < needed) capacity *= 2
    const old = this.#buffer
    this.#replace(capacity)
    old.copy(this.#buffer, 0, 0, this.#used)
  }

  #replace(capacity: number): void {
    this.#buffer = Buffer.allocUnsafeSlow(capacity)
    this.#view = new DataView(this.#buffer.buffer)
  }
}
