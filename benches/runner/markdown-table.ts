import { median } from './statistics.js'

/** The median of the values that exist, for a cell; empty if there is none. */
export function figure(values: readonly (number | undefined)[]): string {
  const value = median(values.filter(each => each !== undefined))
  if (Number.isNaN(value)) return ''
  if (value > 0 && value < 1) return value.toPrecision(2)
  return value < 10 && !Number.isInteger(value) ? value.toFixed(1) : Math.round(value).toLocaleString('en')
}

/** A table whose first column has the labels. Rows without a figure are left out. */
export function markdownTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const rule = head.map((_, column) => (column === 0 ? '---' : '--:'))
  const lines = [head, rule, ...rows.filter(([, ...cells]) => cells.some(Boolean))]
  const width = (column: number) => Math.max(...lines.map(cells => cells[column]!.length))
  const pad = (cell: string, column: number) => (column === 0 ? cell.padEnd(width(0)) : cell.padStart(width(column)))
  return lines.map(cells => `| ${cells.map(pad).join(' | ')} |\n`).join('')
}
