import { isUtf8 } from 'node:buffer'
import { TextDecoder } from 'node:util'

/** Byte-order marks, by encoding. */
const MARKS: readonly [encoding: string, mark: Buffer][] = [
  ['utf-8', Buffer.from([0xef, 0xbb, 0xbf])],
  ['utf-16le', Buffer.from([0xff, 0xfe])],
  ['utf-16be', Buffer.from([0xfe, 0xff])]
]

const LONGEST_MARK = 3
const LOWEST_MARK = 0xef

/** The encoding that a byte-order mark indicates. */
export function markedEncoding(bytes: Buffer): string | undefined {
  return MARKS.find(([, mark]) => mark.equals(bytes.subarray(0, mark.length)))?.[0]
}

/** Decodes a whole file by its byte-order mark. Without one it is UTF-16 if the first character has a zero byte, and else UTF-8 if valid. */
export function unicodeOf(bytes: Buffer): string | undefined {
  const unmarked = bytes[1] === 0 ? 'utf-16le' : bytes[0] === 0 ? 'utf-16be' : undefined
  const encoding = markedEncoding(bytes) ?? unmarked
  return encoding !== undefined || isUtf8(bytes) ? new TextDecoder(encoding).decode(bytes) : undefined
}

/** Converts input to UTF-8 if its encoding is given or marked. Other input passes unchanged. */
export async function* inUtf8(input: AsyncIterable<Buffer>, given?: string): AsyncGenerator<Buffer, void, void> {
  let decoder: TextDecoder | undefined
  let isBegun = false
  for await (const bytes of withWholeMark(input)) {
    if (!isBegun) {
      const encoding = given ?? markedEncoding(bytes)
      if (encoding !== undefined) decoder = new TextDecoder(encoding, { fatal: true })
      else refuseUnmarked(bytes)
      isBegun = true
    }
    yield decoder === undefined ? bytes : decode(decoder, bytes)
  }
  if (decoder !== undefined) yield decode(decoder)
}

/** Joins the first chunks, so that a byte-order mark is not split. */
async function* withWholeMark(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, void> {
  let head: Buffer | undefined = Buffer.alloc(0)
  for await (const chunk of input) {
    if (head === undefined) {
      yield chunk
      continue
    }
    head = Buffer.concat([head, chunk])
    if (head.length < LONGEST_MARK && (head[0] ?? LOWEST_MARK) >= LOWEST_MARK) continue
    yield head
    head = undefined
  }
  if (head !== undefined && head.length > 0) yield head
}

function decode(decoder: TextDecoder, bytes?: Buffer): Buffer {
  try {
    return Buffer.from(decoder.decode(bytes, { stream: bytes !== undefined }))
  } catch {
    throw new Error(`the input is not valid ${decoder.encoding}: name its encoding with --encoding`)
  }
}

/** UTF-16 would be split into lines at the wrong bytes. */
function refuseUnmarked(bytes: Buffer): void {
  const text = bytes.toString('latin1', 0, 16)
  const order = /^(?:[^\0]\0){2}/.test(text) ? 'utf-16le' : /^(?:\0[^\0]){2}/.test(text) ? 'utf-16be' : undefined
  if (order !== undefined) {
    throw new Error(`the input looks like UTF-16 without a byte-order mark: pass --encoding ${order}`)
  }
}
