/** The option `--rows`. */
import type { Option } from './options.js'

interface Named {
  readonly name: string
}

export const ROWS_OPTION: Option = { help: 'names of rows, or parts of names, separated by ;', default: '' }

/** The row with this name, or else all that have it as a part of their names. */
function rowsNamed<Row extends Named>(rows: readonly Row[], part: string): Row[] {
  const exact = rows.find(({ name }) => name === part)
  if (exact !== undefined) return [exact]
  const chosen = rows.filter(({ name }) => name.includes(part))
  if (chosen.length > 0) return chosen
  throw new Error(`--rows: none of ${rows.map(({ name }) => name).join('; ')} has ${part} in its name`)
}

/** The rows that the parts between `;` select, or all if `text` is empty. @throws Error if a part selects none */
export function chooseRows<Row extends Named>(rows: readonly Row[], text: string): readonly Row[] {
  const parts = text
    .split(';')
    .map(part => part.trim())
    .filter(part => part !== '')
  if (parts.length === 0) return rows
  const chosen = new Set(parts.flatMap(part => rowsNamed(rows, part)))
  return rows.filter(row => chosen.has(row))
}
