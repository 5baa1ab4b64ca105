/** What the client relies on in its own state. The tests make these checks strict. */
export const invariants = {
  /** Whether a broken invariant throws, and whether the checks run that are too slow for applications. */
  isStrict: false,
  hasWarned: false
}

/** An application is only warned, once, because an exception would end sends that are in order. */
export function invariant(holds: boolean, what: string): void {
  if (holds) return
  const text = `rocketmq-native has broken its own rule that ${what}; please report this`
  if (invariants.isStrict) throw new Error(text)
  if (!invariants.hasWarned) process.emitWarning(text)
  invariants.hasWarned = true
}
