import { indentJson } from './indent-json.js'
import type { ReadableBody } from './types.js'

/** Longer bodies are truncated. */
const SHOWN_BYTES = 64 * 1024
const PREVIEW_CHARACTERS = 160
/** Control characters other than tab and line ends mark a body as binary. */
const CONTROL = /(?![\t\n\r])\p{Cc}/u
const HEX_LINE_BYTES = 16

/** Shows UTF-8 as text, JSON pretty-printed, and anything else as a hex dump, up to 64 KiB. */
export function readableBody(body: Buffer): ReadableBody {
  const isCut = body.length > SHOWN_BYTES
  const shown = body.subarray(0, SHOWN_BYTES)
  const text = textOf(shown, isCut)
  if (text === undefined) return { kind: 'hex', text: hexDump(shown), isCut }
  const json = isCut ? undefined : indentJson(text)
  return json === undefined ? { kind: 'text', text, isCut } : { kind: 'JSON', text: json, isCut }
}

/** The beginning of a body, in one line. */
export function previewOf(body: Buffer): string {
  // A character has 4 bytes at most.
  const shown = body.subarray(0, PREVIEW_CHARACTERS * 4)
  const text = textOf(shown, shown.length < body.length)
  if (text === undefined) return body.toString('hex', 0, HEX_LINE_BYTES * 2).replaceAll(/..(?=.)/g, '$& ')
  return text.replaceAll(/\s+/g, ' ').trim().slice(0, PREVIEW_CHARACTERS)
}

/** Undefined for binary data. @param isCut whether the last character may be incomplete */
function textOf(bytes: Buffer, isCut: boolean): string | undefined {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: isCut })
    return CONTROL.test(text) ? undefined : text
  } catch {
    return undefined
  }
}

/** Lines of offset, hex bytes and ASCII. */
function hexDump(bytes: Buffer): string {
  const lines = Array.from({ length: Math.ceil(bytes.length / HEX_LINE_BYTES) }, (_, line) => {
    const part = bytes.subarray(line * HEX_LINE_BYTES, (line + 1) * HEX_LINE_BYTES)
    const hex = part.toString('hex').replaceAll(/..(?=.)/g, '$& ')
    const ascii = part.toString('latin1').replaceAll(/[^ -~]/g, '.')
    return `${(line * HEX_LINE_BYTES).toString(16).padStart(6, '0')}  ${hex.padEnd(HEX_LINE_BYTES * 3 - 1)}  ${ascii}`
  })
  return lines.join('\n')
}
