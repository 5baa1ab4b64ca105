import { CONTROL_CHARACTERS } from './terminal.js'

/** Between two columns. */
const GAP = 2
/** The last column shrinks to this width before others are truncated. */
const ENOUGH = 16
/** No column is cut below this. */
const MIN_COLUMN = 6
/** Double-width characters: CJK, full-width forms and emoji. */
const WIDE =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|\p{Extended_Pictographic}/gu
const NUMBER = /^(?:-|[-+]?\d[\d.,]*(?: ?(?:%|[KMGT]?i?B|ms|s|min|h|d))?)$/

/**
 * Formats a table. Numeric columns, except the first, are right-aligned.
 *
 * @param width the terminal width. Longer lines have their text cells truncated in the middle, the last column first
 * @param whole the heading of a column that is never truncated, because users copy from it
 */
export function table(
  heading: readonly string[],
  rows: readonly (readonly string[])[],
  width = Infinity,
  whole?: string
): string[] {
  const body = rows.map(row => row.map(printable))
  const isNumber = heading.map((_, i) => i > 0 && body.every(row => NUMBER.test(row[i]!)))
  const lines = [heading.map(printable), ...body]
  const widths = heading.map((_, i) => lines.reduce((widest, row) => Math.max(widest, widthOf(row[i]!)), 0))
  fit(
    widths,
    isNumber.map((is, i) => is || heading[i] === whole),
    width
  )
  return lines.map(row =>
    row
      .map((cell, i) => {
        const text = shortenedTo(cell, widths[i]!)
        const blanks = ' '.repeat(widths[i]! - widthOf(text))
        return isNumber[i] ? blanks + text : text + blanks
      })
      .join(' '.repeat(GAP))
      .trimEnd()
  )
}

/** A table, or a message if there are no rows. */
export function tableOr(
  empty: string,
  heading: readonly string[],
  rows: readonly (readonly string[])[],
  width: number
): string[] {
  return rows.length === 0 ? [empty] : table(heading, rows, width)
}

/** Numbers are never truncated. */
function fit(widths: number[], isWhole: readonly boolean[], width: number): void {
  let over = widths.reduce((sum, each) => sum + each + GAP, -GAP) - width
  const texts = widths.map((_, i) => i).filter(i => !isWhole[i])
  for (const [least, columns] of [
    [ENOUGH, texts.slice(-1)],
    [MIN_COLUMN, texts]
  ] as const) {
    while (over > 0) {
      const widest = columns.reduce((a, b) => (widths[b]! > widths[a]! ? b : a))
      if (widths[widest]! <= least) break
      widths[widest]!--
      over--
    }
  }
}

/** How many columns a terminal needs for it. */
function widthOf(text: string): number {
  return isAscii(text) ? text.length : [...text].length + (text.match(WIDE)?.length ?? 0)
}

function isAscii(text: string): boolean {
  return !/[^\x20-\x7e]/.test(text)
}

/** Truncates in the middle, because names tend to differ at their ends. */
export function shortenedTo(text: string, width: number): string {
  if (widthOf(text) <= width) return text
  const characters = [...text]
  let [head, tail] = ['', '']
  while (characters.length > 0) {
    const isHead = head.length <= tail.length
    const next = isHead ? head + characters.shift()! : characters.pop()! + tail
    if (widthOf(isHead ? next + tail : head + next) > width - 1) break
    if (isHead) head = next
    else tail = next
  }
  return `${head}…${tail}`
}

/** Escapes control characters before the width is measured. */
function printable(text: string): string {
  return text.replaceAll(CONTROL_CHARACTERS, character => {
    const code = character.charCodeAt(0)
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`
  })
}
