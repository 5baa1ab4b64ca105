/** Formats times and numbers for the terminal and the console page. It runs in browsers too. */

/** Local time, to the second. */
export function localTime(ms: number): string {
  const date = new Date(ms)
  return new Date(ms - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19).replace('T', ' ')
}

/** A topic or group in a command to be copied. A bar would start a pipe, and only double quotes work in every shell. */
export function asArgument(name: string): string {
  return name.includes('|') ? `"${name}"` : name
}

/** 75000 as `1 min`. */
export function span(ms: number): string {
  const seconds = Math.max(0, ms) / 1_000
  if (seconds < 60) return `${Math.floor(seconds)} s`
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} d`
}

/** A setting, which must not be rounded: 5400000 as `90 min`. */
export function exactSpan(ms: number): string {
  const units = Object.entries({ d: 86_400_000, h: 3_600_000, min: 60_000, s: 1_000 })
  const [unit, unitMs] = units.find(([, each]) => ms % each === 0) ?? ['ms', 1]
  return `${grouped(ms / unitMs)} ${unit}`
}

/** The timing of a schedule: `every 5 min`, or `0 6 * * * (Europe/Berlin)`. */
export function timingText(timing: {
  readonly cron: string | undefined
  readonly timeZone: string | undefined
  readonly everyMs: number | undefined
}): string {
  return timing.everyMs === undefined ? `${timing.cron} (${timing.timeZone})` : `every ${exactSpan(timing.everyMs)}`
}

/** 1234567 as `1,234,567`, rounded to an integer. */
export function grouped(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}

/** `1 message`, `2 messages`. */
export function counted(count: number, noun: string): string {
  return `${grouped(count)} ${noun}${count === 1 ? '' : 's'}`
}

/** 1234567 as `1.2 MiB`. */
export function size(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let value = bytes
  let unit = 0
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024
    unit++
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`
}

/** Whom a quota is for, such as `user shop`. */
export function quotaSubject(subject: { readonly user?: string; readonly topic?: string; defaultUser?: true }): string {
  if (subject.user !== undefined) return `user ${subject.user}`
  return subject.topic === undefined ? 'the default' : `topic ${subject.topic}`
}

/** An amount in the unit of the limit with this name. */
export function quotaAmount(name: string, value: number): string {
  if (value === Infinity) return 'unlimited'
  return name.includes('Bytes') ? size(value) : grouped(value)
}

/** What a limit has done in the last seconds. */
export function quotaState(usage: {
  readonly isSlowing: boolean
  readonly isRefusing: boolean
  readonly isDropping: boolean
}): string {
  if (usage.isRefusing) return 'refusing'
  if (usage.isDropping) return 'dropping'
  return usage.isSlowing ? 'slowing' : 'ok'
}
