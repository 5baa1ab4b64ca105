import { CONTROL_CHARACTERS } from './terminal.js'

/** Between two columns. */
const GAP = 2
/** A preview shrinks to this width before anything else gives way. */
const PREVIEW_WIDTH = 16
/** No column is narrowed below this. */
const MIN_COLUMN = 6
/** Double-width characters: CJK, full-width forms and emoji. */
const WIDE =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|\p{Extended_Pictographic}/gu
const NUMBER = /^(?:-|[-+]?\d[\d.,]*(?: ?(?:%|[KMGT]?i?B|ms|s|min|h|d))?)$/

/** What a table gives up in a narrow terminal. Columns are named by their headings. */
export interface Fitting {
  /** Left out if need be, the first one first. */
  readonly minor?: readonly string[]
  /** It shows only a part of its text anyway, so it is truncated. */
  readonly preview?: string
  /** It is never wrapped, because users copy from it. */
  readonly whole?: string
}

interface Column {
  /** The heading first. */
  readonly cells: readonly string[]
  readonly isNumber: boolean
  readonly isPreview: boolean
  readonly isWhole: boolean
  width: number
}

/**
 * Formats a table. Numeric columns, except the first, are right-aligned.
 *
 * @param width the terminal width. Minor columns that do not fit are named in a last line, and other text is wrapped
 */
export function table(
  heading: readonly string[],
  rows: readonly (readonly string[])[],
  width = Infinity,
  { minor = [], preview, whole }: Fitting = {}
): string[] {
  const all = heading.map((title, i): Column => {
    const cells = [title, ...rows.map(row => row[i]!)].map(printable)
    const isNumber = i > 0 && cells.every((cell, row) => row === 0 || NUMBER.test(cell))
    const [isPreview, isWhole] = [title === preview, isNumber || title === whole]
    return { cells, isNumber, isPreview, isWhole, width: widest(cells) }
  })
  const columns = fit(all, minor, width)
  const omitted = heading.filter((_, i) => !columns.includes(all[i]!))
  const lines = [heading, ...rows].flatMap((_, row) => linesOf(columns, row))
  return omitted.length === 0
    ? lines
    : [...lines, ...wrap(`(${omitted.join(', ')}: widen the terminal, or use --json)`, width)]
}

/** A table, or a message if there are no rows. */
export function tableOr(
  empty: string,
  heading: readonly string[],
  rows: readonly (readonly string[])[],
  width: number,
  fitting?: Fitting
): string[] {
  return rows.length === 0 ? [empty] : table(heading, rows, width, fitting)
}

/** Returns the columns that stay, and narrows them. */
function fit(all: readonly Column[], minor: readonly string[], width: number): readonly Column[] {
  let columns = all
  const excess = (): number => columns.reduce((sum, column) => sum + column.width + GAP, -GAP) - width
  const narrow = (leastOf: (column: Column) => number): void => {
    if (excess() <= 0) return
    const least = new Map(columns.map(column => [column, column.isWhole ? Infinity : leastOf(column)]))
    while (excess() > 0) {
      const [next] = columns.filter(column => column.width > least.get(column)!).toSorted((a, b) => b.width - a.width)
      if (next === undefined) return
      next.width--
    }
  }
  narrow(({ isPreview }) => (isPreview ? PREVIEW_WIDTH : Infinity))
  for (const title of minor) if (excess() > 0) columns = columns.filter(({ cells }) => cells[0] !== title)
  // A word is broken only if wrapping at spaces is not enough.
  narrow(({ cells, isPreview }) => Math.max(MIN_COLUMN, isPreview ? 0 : widest(cells.flatMap(cell => cell.split(' ')))))
  narrow(() => MIN_COLUMN)
  return columns
}

function linesOf(columns: readonly Column[], row: number): string[] {
  const parts = columns.map(({ cells, width, isPreview }) =>
    isPreview ? [shortenedTo(cells[row]!, width)] : wrap(cells[row]!, width)
  )
  return Array.from({ length: Math.max(...parts.map(lines => lines.length)) }, (_, line) =>
    columns
      .map(({ width, isNumber }, i) => {
        const text = parts[i]![line] ?? ''
        const blanks = ' '.repeat(width - widthOf(text))
        return isNumber ? blanks + text : text + blanks
      })
      .join(' '.repeat(GAP))
      .trimEnd()
  )
}

/** Breaks text at the last space that fits, and within a word that is too long. */
function wrap(text: string, width: number): string[] {
  if (widthOf(text) <= width) return [text]
  const lines: string[] = []
  let line = ''
  for (const character of text) {
    line += character
    if (widthOf(line) <= width) continue
    const space = line.lastIndexOf(' ')
    const end = space > 0 ? space : line.length - character.length
    lines.push(line.slice(0, end))
    line = line.slice(space > 0 ? end + 1 : end)
  }
  return line === '' ? lines : [...lines, line]
}

function widest(texts: readonly string[]): number {
  return texts.reduce((most, text) => Math.max(most, widthOf(text)), 0)
}

/** How many columns a terminal needs for it. */
function widthOf(text: string): number {
  return isAscii(text) ? text.length : [...text].length + (text.match(WIDE)?.length ?? 0)
}

function isAscii(text: string): boolean {
  return !/[^\x20-\x7e]/.test(text)
}

/** Truncates in the middle, because texts tend to differ at their ends. */
function shortenedTo(text: string, width: number): string {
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
