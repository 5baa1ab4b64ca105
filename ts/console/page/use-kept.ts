import { useLayoutEffect, useState } from 'preact/hooks'

/** Of all history entries together. The least recently changed value goes first. */
const MAX_KEPT = 40

const kept = new Map<string, unknown>()

/** The id of the current entry of the browser's history. An entry outlives a reload, so a counter would repeat. */
function entryId(): number {
  if (history.state === null) history.replaceState(Math.random(), '')
  return history.state as number
}

/**
 * State that is still there when the user goes back to the view. A link to the same view starts anew.
 *
 * @param name tells the values of one view apart; undefined keeps nothing
 */
export function useKept<T>(name: string | undefined, initial: T): [T, (value: T) => void] {
  const [key] = useState(() => name && `${entryId()} ${name}`)
  const [value, setValue] = useState(() => (key !== undefined && kept.has(key) ? (kept.get(key) as T) : initial))
  useLayoutEffect(() => {
    if (key === undefined) return
    kept.delete(key)
    kept.set(key, value)
    if (kept.size > MAX_KEPT) kept.delete(kept.keys().next().value!)
  }, [value])
  return [value, setValue]
}

/** Lets the components that the current view shows from now on start anew. */
export function forgetKept(): void {
  history.replaceState(null, '')
}
