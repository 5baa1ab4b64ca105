/** The two wire types of Protocol Buffers that the messages of POP use: variable integers, and bytes with a length. */
import { ProtocolError } from '../../errors.js'

const VARINT = 0
const FIXED_64 = 1
const DELIMITED = 2
const FIXED_32 = 5
const MAX_VARINT_BYTES = 10
const EMPTY = Buffer.alloc(0)

/** A field's number and value. Numbers are whole and not negative, and a list is a nested message. */
export type Field = readonly [number, number | boolean | string | readonly Field[]]

export function encode(fields: readonly Field[]): Buffer {
  const bytes = Buffer.allocUnsafe(sizeOf(fields))
  write(bytes, 0, fields)
  return bytes
}

function sizeOf(fields: readonly Field[]): number {
  let size = 0
  for (const [number, value] of fields) {
    size += varintSize(number * 8)
    if (typeof value === 'number' || typeof value === 'boolean') {
      size += varintSize(Number(value))
      continue
    }
    const length = typeof value === 'string' ? Buffer.byteLength(value) : sizeOf(value)
    size += varintSize(length) + length
  }
  return size
}

function write(bytes: Buffer, start: number, fields: readonly Field[]): number {
  let at = start
  for (const [number, value] of fields) {
    if (typeof value === 'number' || typeof value === 'boolean') {
      at = writeVarint(bytes, at, number * 8 + VARINT)
      at = writeVarint(bytes, at, Number(value))
      continue
    }
    at = writeVarint(bytes, at, number * 8 + DELIMITED)
    if (typeof value === 'string') {
      at = writeVarint(bytes, at, Buffer.byteLength(value))
      at += bytes.write(value, at)
    } else {
      at = write(bytes, writeVarint(bytes, at, sizeOf(value)), value)
    }
  }
  return at
}

function varintSize(value: number): number {
  let size = 1
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) size++
  return size
}

function writeVarint(bytes: Buffer, start: number, value: number): number {
  let at = start
  let rest = value
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes[at++] = (rest % 128) + 128
  bytes[at] = rest
  return at + 1
}

/** A received message, whose fields are read by their numbers. An absent field has the default of its type. */
export class Decoded {
  /** In the order of the wire. A message has few fields, so a search is quicker than a map. */
  readonly #numbers: number[] = []
  readonly #values: (number | Buffer)[] = []
  readonly #bytes: Buffer
  #at = 0

  /** @throws ProtocolError if the bytes are malformed */
  constructor(bytes: Buffer) {
    this.#bytes = bytes
    while (this.#at < bytes.length) {
      const key = this.#varint()
      this.#numbers.push(Math.floor(key / 8))
      this.#values.push(this.#value(key % 8))
    }
  }

  has(number: number): boolean {
    return this.#numbers.includes(number)
  }

  /** Exact from 0 up to 2^53. */
  number(number: number): number {
    const value = this.#last(number)
    return typeof value === 'number' ? value : 0
  }

  bytes(number: number): Buffer {
    const value = this.#last(number)
    return typeof value === 'object' ? value : EMPTY
  }

  text(number: number): string {
    return this.bytes(number).toString()
  }

  message(number: number): Decoded {
    return new Decoded(this.bytes(number))
  }

  /** The values of a repeated field of texts or messages. */
  all(number: number): Buffer[] {
    return this.#values.filter(
      (value, at): value is Buffer => this.#numbers[at] === number && typeof value === 'object'
    )
  }

  #last(number: number): number | Buffer | undefined {
    const at = this.#numbers.lastIndexOf(number)
    return at < 0 ? undefined : this.#values[at]
  }

  #value(wireType: number): number | Buffer {
    switch (wireType) {
      case VARINT:
        return this.#varint()
      case DELIMITED:
        return this.#take(this.#varint())
      case FIXED_64:
        return this.#take(8)
      case FIXED_32:
        return this.#take(4)
      default:
        throw malformed()
    }
  }

  #varint(): number {
    let value = 0
    for (let count = 0, weight = 1; count < MAX_VARINT_BYTES; count++, weight *= 128) {
      const byte = this.#bytes[this.#at++]
      if (byte === undefined) break
      value += (byte % 128) * weight
      if (byte < 128) return value
    }
    throw malformed()
  }

  #take(length: number): Buffer {
    if (length > this.#bytes.length - this.#at) throw malformed()
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }
}

function malformed(): ProtocolError {
  return new ProtocolError('a gRPC response of the proxy is malformed')
}
