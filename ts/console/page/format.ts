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

/** The browser's time zone, such as `Europe/Berlin`, for the label of a field that takes a time. */
export const TIME_ZONE = new Intl.DateTimeFormat().resolvedOptions().timeZone

/** Local time to the second, with its zone: `2027-01-10 08:00:00 UTC+1`; `–` for none. */
export function time(ms: number): string {
  return ms <= 0 ? '–' : `${localTime(ms)} ${zoneAt(ms)}`
}

/** The offset differs between summer and winter. */
function zoneAt(ms: number): string {
  const ahead = -new Date(ms).getTimezoneOffset()
  if (ahead === 0) return 'UTC'
  const hours = `UTC${ahead > 0 ? '+' : '-'}${Math.floor(Math.abs(ahead) / 60)}`
  const minutes = Math.abs(ahead) % 60
  return minutes === 0 ? hours : `${hours}:${String(minutes).padStart(2, '0')}`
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
