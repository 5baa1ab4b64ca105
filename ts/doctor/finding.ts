/** The result of a check. */
export interface Finding {
  /** A `fault` prevents messages from being sent or consumed; a `warning` may do so. */
  readonly level: 'ok' | 'warning' | 'fault'
  readonly what: string
  /** What to do. */
  readonly advice?: string
}

export function ok(what: string): Finding {
  return { level: 'ok', what }
}

export function warning(what: string, advice: string): Finding {
  return { level: 'warning', what, advice }
}

export function fault(what: string, advice: string): Finding {
  return { level: 'fault', what, advice }
}

/** The faults and warnings. */
export function problemsOf(findings: readonly Finding[]): Finding[] {
  return findings.filter(({ level }) => level !== 'ok')
}

/** Turns the failure of a check into a finding, so that the other checks still run. */
export function unexamined(what: string): (error: Error) => Finding[] {
  return error => [fault(`${what} cannot be examined: ${error.message}`, 'fix this error first')]
}
