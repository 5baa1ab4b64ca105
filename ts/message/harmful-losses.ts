/** Decides whether consumers get the right value although JSON has lost a part, because the schema does not use it. */
import { isDeepStrictEqual } from 'node:util'
import type { JsonLoss } from './json-losses.js'
import { isOnlyAbsent } from './json-losses.js'
import { parseJson } from './json.js'

type Fields = Record<string | number, unknown>
type Validate = (value: unknown) => { readonly value?: unknown; readonly issues?: unknown }

/**
 * Puts the lost parts back into the JSON form, and sees whether the schema then gives another value. So it need not
 * know where the schema moves a field.
 *
 * @param received what the schema makes of `text`
 * @returns undefined if the schema drops, replaces or restores every lost part
 */
export function harmfulLoss(
  losses: readonly JsonLoss[],
  text: string,
  received: unknown,
  validate: Validate
): JsonLoss | undefined {
  const lost = losses.filter(loss => !isRestored(loss, partAt(loss.path, received)))
  if (lost.length === 0) return undefined
  const intended = validate(withParts(parseJson(text), lost))
  const isHarmless = intended.issues === undefined && agrees(received, validate(parseJson(text)).value, intended.value)
  if (isHarmless) return undefined
  return lost.find(({ path }) => partAt(path, received) !== undefined) ?? lost[0]
}

function isRestored(loss: JsonLoss, part: unknown): boolean {
  return isOnlyAbsent(loss, part) || isDeepStrictEqual(part, loss.value)
}

function partAt(path: JsonLoss['path'], whole: unknown): unknown {
  return path.reduce((part, key) => (part as Fields | null | undefined)?.[key], whole)
}

function withParts(whole: unknown, losses: readonly JsonLoss[]): unknown {
  for (const { path, value } of losses) {
    if (path.length === 0) return value
    const parent = partAt(path.slice(0, -1), whole) as Fields
    parent[path.at(-1)!] = value
  }
  return whole
}

/** Whether `intended` equals `received`, except where `again` differs too, as a generated id or time does. */
function agrees(received: unknown, again: unknown, intended: unknown): boolean {
  if (isDeepStrictEqual(received, again)) return isDeepStrictEqual(received, intended)
  if (typeof received !== 'object' || received === null) return true
  return Object.entries(received).every(([key, part]) => agrees(part, partAt([key], again), partAt([key], intended)))
}
