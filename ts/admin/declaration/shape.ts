/** Checks the names and types of a declaration's fields. Their ranges are checked by the calls that take them. */
import { isDeepStrictEqual } from 'node:util'
import { quoted } from '../../errors.js'
import { suggestion } from '../../options.js'
import { type Path, mistake } from './paths.js'

/** `any` is checked by the caller, and `?` also allows `null`, which removes a setting. */
export type FieldType = 'number' | 'number?' | 'boolean' | 'text' | 'text?' | 'texts' | 'any'
export type Fields = Readonly<Record<string, unknown>>

/** The entries that are not undefined. An empty value of YAML has none. */
export function entriesAt(path: Path, given: unknown): [string, unknown][] {
  if (given === null || given === undefined) return []
  // A Map or a Date would look empty.
  if (Object.prototype.toString.call(given) !== '[object Object]') {
    const found = Array.isArray(given) ? 'a list' : typeof given === 'object' ? quoted(given) : 'a single value'
    throw mistake(path, `it must consist of names with their values, and is ${found}`)
  }
  return Object.entries(given).filter(([, value]) => value !== undefined)
}

/** The fields that are not undefined. @throws InvalidArgumentError for an unknown or missing one, or a wrong type */
export function fieldsAt(
  path: Path,
  given: unknown,
  types: Readonly<Record<string, FieldType>>,
  required: readonly string[] = []
): Fields {
  const [entries, names] = [entriesAt(path, given), Object.keys(types)]
  for (const [name, value] of entries) {
    if (names.includes(name)) checkType([...path, name], value, types[name]!)
    else
      throw mistake([...path, name], `this field is unknown${suggestion(name, names) || `; use ${names.join(', ')}`}`)
  }
  const fields = Object.fromEntries(entries)
  const missing = required.find(name => fields[name] === undefined)
  if (missing !== undefined) throw mistake(path, `it needs the field ${missing}`)
  return fields
}

export function checkType(path: Path, value: unknown, type: FieldType): void {
  if (type === 'any' || (value === null && type.endsWith('?'))) return
  if (isDeepStrictEqual(value, {}))
    throw mistake(path, `it has no value${type.endsWith('?') ? '; write null to remove it' : ''}`)
  if (type === 'texts') return listAt(path, value).forEach((each, index) => checkType([...path, index], each, 'text'))
  if (type === 'boolean') {
    if (typeof value !== 'boolean') throw mistake(path, `it must be true or false, not ${quoted(value)}`)
  } else if (type.startsWith('number')) {
    if (typeof value !== 'number')
      throw mistake(path, `it must be a number without quotes, separators or a unit, not ${quoted(value)}`)
  } else if (typeof value !== 'string') {
    throw mistake(path, value === null ? 'it has no value' : 'it must be text; put it in quotes')
  }
}

export function listAt(path: Path, value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value
  throw mistake(path, 'it must be a list, such as [a, b]')
}

export function checkChoice(path: Path, value: unknown, choices: readonly string[]): void {
  if (value !== undefined && !choices.includes(value as string))
    throw mistake(path, `it must be one of ${choices.join(', ')}, not ${quoted(value)}`)
}

/** Whether an entry says `absent: true`. It may then have no field but those that `identify` it. */
export function isAbsent(path: Path, given: unknown, identify: readonly string[] = []): boolean {
  const entries = entriesAt(path, given)
  const absent = entries.find(([name]) => name === 'absent')
  if (absent === undefined) return false
  if (absent[1] !== true) throw mistake([...path, 'absent'], 'it can only be true; remove it to keep the entry')
  const other = entries.find(([name]) => name !== 'absent' && !identify.includes(name))
  if (other !== undefined) throw mistake([...path, other[0]], 'an entry that is absent cannot have settings')
  return true
}
