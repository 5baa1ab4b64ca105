import { normalize } from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import { parseNameServerList } from '../client/name-server-source.js'
import { meantNumber, meantWord } from '../options.js'
import { parseTime, parseTimeOfDay } from '../time.js'

/** Parsers of option values. */

function invalid(rule: string, meant: string | number | undefined): InvalidArgumentError {
  return new InvalidArgumentError(meant === undefined ? rule : `${rule} Did you mean ${meant}?`)
}

/** Makes the flags of a command and its subcommands that have choices name the one that was probably meant. */
export function suggestChoices(command: Command): void {
  command.commands.forEach(suggestChoices)
  for (const option of command.options) {
    const { argChoices, parseArg } = option
    if (argChoices === undefined || parseArg === undefined) continue
    option.argParser((text, earlier) => {
      if (argChoices.includes(text)) return parseArg(text, earlier)
      throw invalid(`Allowed choices are ${argChoices.join(', ')}.`, meantWord(text, argChoices))
    })
  }
}

/** An integer within an inclusive range. */
export function whole(min: number, max: number): (text: string) => number {
  return text => {
    const value = Number(text)
    if (!/^\d+$/.test(text) || value < min || value > max) {
      throw invalid(`It must be a whole number from ${min} to ${max}.`, meantNumber(text, min, max))
    }
    return value
  }
}

/** A TCP port; 0 stands for any free one. */
export const port = whole(0, 65_535)

/** The path of a directory. An empty one comes from a variable that is not set, and must not mean the working directory. */
export function directoryPath(text: string): string {
  if (text === '') throw new InvalidArgumentError('It must be the path of a directory.')
  return normalize(text)
}

/** The name of an encoding. */
export function encoding(name: string): string {
  try {
    return new TextDecoder(name).encoding
  } catch {
    throw new InvalidArgumentError('It must be the name of an encoding, such as latin1, gbk or utf-16le.')
  }
}

/** A positive number such as `0.5`. */
export function positive(text: string): number {
  if (/^\d*\.?\d+$/.test(text) && Number(text) > 0) return Number(text)
  throw new InvalidArgumentError('It must be a positive number, such as 50 or 0.1.')
}

/** Addresses separated by `;` or `,`, as clients take them. */
export function addresses(text: string): readonly string[] {
  try {
    return parseNameServerList('it', text)
  } catch {
    throw new InvalidArgumentError('It must be host:port, several separated by ";".')
  }
}

/** Text that is not blank. An unset shell variable must not turn a filter into "everything". */
export function nonBlank(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('It must not be blank.')
  return text
}

/** Collects a repeatable `name=value` option. */
export function pairs(text: string, earlier: Readonly<Record<string, string>> = {}): Record<string, string> {
  const at = text.indexOf('=')
  if (at < 1) throw new InvalidArgumentError('It must be name=value.')
  return { ...earlier, [text.slice(0, at)]: text.slice(at + 1) }
}

const SPANS_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const

/** Undefined unless the text is a duration such as `30s`. */
export function spanMs(text: string): number | undefined {
  const [, count, unit] = /^(\d{1,9})(ms|[smhd])$/.exec(text) ?? []
  return count === undefined ? undefined : Number(count) * SPANS_MS[unit as keyof typeof SPANS_MS]
}

/** A duration such as `30s`, in milliseconds. */
export function duration(text: string): number {
  const ms = spanMs(text)
  if (ms !== undefined) return ms
  throw invalid('It must be a whole number with a unit: 500ms, 30s, 10m, 2h or 1d.', meantDuration(text))
}

/** The duration that a text such as `30 S`, `5min` or `1.5h` stands for, in the largest unit that keeps it whole. */
function meantDuration(text: string): string | undefined {
  const spelled = /^(\d+(?:\.\d+)?) ?(ms|s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:(?:ou)?rs?)?|d(?:ays?)?)$/
  const [, count, word] = spelled.exec(text.trim().toLowerCase()) ?? []
  if (word === undefined) return undefined
  const ms = Number(count) * SPANS_MS[(word === 'ms' ? word : word[0]) as keyof typeof SPANS_MS]
  const [unit, unitMs] = Object.entries(SPANS_MS).findLast(([, each]) => ms % each === 0) ?? ['ms', 1]
  const meant = `${ms / unitMs}${unit}`
  return spanMs(meant) === undefined ? undefined : meant
}

/** A duration from 1 ms to 12 hours, in milliseconds. */
export function timeLimit(text: string): number {
  const ms = duration(text)
  if (ms < 1 || ms > 12 * SPANS_MS.h) throw new InvalidArgumentError('It must be from 1ms to 12h.')
  return ms
}

/**
 * Parses a time into milliseconds since the epoch: `now`, `10m` ago, `10:30` within the last 24 hours, a date as
 * {@link parseTime} takes it, or the number itself.
 */
export function time(text: string, nowMs = Date.now()): number {
  if (text === 'now') return nowMs
  const agoMs = spanMs(text)
  if (agoMs !== undefined) return Math.max(0, nowMs - agoMs)
  // With fewer or more digits it is in another unit, such as the seconds of `date +%s`.
  const ms = /^\d{13}$/.test(text) ? Number(text) : (parseTimeOfDay(text, nowMs) ?? parseTime(text))
  if (ms !== undefined) return ms
  throw new InvalidArgumentError(
    'It must be a time: now, 10m (ago), 10:30, 2026-12-31T10:30, 2026-12-31T10:30+08:00, or a Unix time in ' +
      'milliseconds. Give an offset instead of a zone such as CST, and for an hour that summer time skips or repeats.'
  )
}

/** Hosts, with or without ports, separated by commas or semicolons. */
export function hosts(text: string): readonly string[] {
  return text.split(/[,;]/).map(host => host.trim())
}
