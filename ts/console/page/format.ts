/** Formats numbers and times for the page. */

import { localTime, span } from '../../format.js'

const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 })
const FRACTION = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 })

/** 1234567 as `1,234,567`, null as `unknown`. */
export function count(value: number | null): string {
  return value === null ? 'unknown' : WHOLE.format(value)
}

/** A rate, with one decimal while it is below 100. */
export function rate(value: number): string {
  // A rare failure must not read as none.
  if (value > 0 && value < 0.05) return '<0.1'
  return (value < 100 ? FRACTION : WHOLE).format(value)
}

/** 0.256 as `26 %`, in one line. */
export function percent(ratio: number): string {
  return `${Math.round(ratio * 100)}\u00a0%`
}

/** Local time to the second; `–` for none. */
export function time(ms: number): string {
  return ms <= 0 ? '–' : localTime(ms)
}

/** How long ago; `–` for never. */
export function ago(ms: number): string {
  return ms <= 0 ? '–' : `${span(Date.now() - ms)} ago`
}

/** 2048 as `2 KiB`. */
export function bytes(value: number): string {
  if (value < 1_024) return `${value} B`
  return value < 1_048_576 ? `${FRACTION.format(value / 1_024)} KiB` : `${FRACTION.format(value / 1_048_576)} MiB`
}

/** The age of a backlog; `–` for none. */
export function age(ms: number | null): string {
  if (ms === null) return 'unknown'
  return ms === 0 ? '–' : span(ms)
}
