/** What the doctor has found. */
export interface Finding {
  /** A `fault` keeps messages from being sent or consumed, a `warning` tells of what may. */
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
