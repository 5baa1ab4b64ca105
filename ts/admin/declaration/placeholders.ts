/** Finds a `${NAME}` that the tool which prepares a declaration should have replaced. */
import { type Path, pathText } from './paths.js'

const PLACEHOLDER = /\$\{[^${}]*\}/

/** What to say about one. It quotes no value, which may be a password. */
export const NOT_EXPANDED = 'it contains a ${…}, which apply does not expand; replace it first, such as with envsubst'

const warningAt = (path: Path): string => `${pathText(path)}: ${NOT_EXPANDED}`

export function hasPlaceholder(text: string): boolean {
  return PLACEHOLDER.test(text)
}

/**
 * A warning for each name and text that has one. They are no mistakes, because a message may be meant to contain one.
 */
export function placeholderWarnings(given: unknown, path: Path = []): string[] {
  if (typeof given === 'string') return hasPlaceholder(given) ? [warningAt(path)] : []
  if (typeof given !== 'object' || given === null) return []
  if (Array.isArray(given)) return given.flatMap((each, index) => placeholderWarnings(each, [...path, index]))
  return Object.entries(given).flatMap(([name, value]) => [
    ...(hasPlaceholder(name) ? [warningAt([...path, name])] : []),
    ...placeholderWarnings(value, [...path, name])
  ])
}
