import { once } from 'node:events'
import { closeSync } from 'node:fs'
import { constants } from 'node:os'
import { shortened } from '../errors.js'

/**
 * What names, bodies and errors of others may hold and a terminal would obey: control characters of both sets, line ends first of
 * all, what turns the direction of writing, and halves of surrogate pairs.
 */
export const CONTROL_CHARACTERS = /[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu

/** A line with JSON's escapes for what is {@link CONTROL_CHARACTERS}: JSON stays the same value. */
export function escapeControls(line: string): string {
  return line.replaceAll(CONTROL_CHARACTERS, character => {
    const escaped = JSON.stringify(character).slice(1, -1)
    return escaped === character ? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}` : escaped
  })
}

/** Writes a line to standard output. */
export function print(line = ''): void {
  process.stdout.write(`${escapeControls(line)}\n`)
}

/** Writes a line to standard error: what is no result. */
export function printError(line: string): void {
  process.stderr.write(`${escapeControls(line)}\n`)
}

/** The columns that a line may take. A pipe has no limit, nor has a terminal that tells a width of 0, as some containers do. */
export function terminalWidth(): number {
  return process.stdout.columns || Infinity
}

/** Tells of a failure in the background of a client; its option `onError`. */
export function warn(error: Error, doing: string): void {
  printError(`warning: ${doing}: ${inFlagTerms(error.message)}`)
}

/** Ends the process with one line on standard error and exit code 1. */
export function fail(error: unknown): never {
  const text = error instanceof Error ? error.message : String(error)
  const line = withoutValues(text.replace(/^error: /, '')).replaceAll(/\s*\n\s*/g, ' ')
  printError(`rocketmq-native: ${inFlagTerms(line)}`)
  process.exit(1)
}

/** Errors of the clients name their options; this names the flags instead. */
export function inFlagTerms(text: string): string {
  return text
    .replaceAll('the option namesrvAddr', 'the option --name-server')
    .replace(/(?<=^there are several clusters .*; )name one of them$/, 'name one with --cluster')
    .replace(/(?<= has a (topic|group) \S+ already; )update\(\)/, '$1s update')
    .replaceAll('give the option credentials', 'set ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY')
    .replaceAll('credentials.secretKey', 'ROCKETMQ_SECRET_KEY')
    .replaceAll('tls.passphrase', 'ROCKETMQ_TLS_PASSPHRASE')
    .replaceAll('option tls.servername', 'option --tls-server-name')
    .replaceAll(/(?<=(?:options?|and|of) )tls\.(ca|cert|key)\b/g, '--tls-$1')
    .replaceAll(/option tls\b(?!\.\w)/g, 'option --tls')
    .replaceAll('without onlyGroup', 'without --only-group')
}

/** Commander repeats values whole, which may be secrets in the wrong place. */
function withoutValues(text: string): string {
  return text
    .replace(
      /(?<= (?:argument|value) ').*?(?='(?: from env '\w+')? is invalid)|(?<=^unknown command ').*(?=')/s,
      shortened
    )
    .replace(/(?<=^unknown option '[^=]*)=.*(?=')/s, '')
}

/**
 * Ends the process when standard output cannot be written: quietly with its reader, which hides no failure
 * (`process.exitCode` stays), else with what is wrong.
 */
export function exitOnOutputError(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    failUnlessReaderLeft(error)
    process.exit()
  })
}

/** Fires when standard output cannot be written any more, with the error as its reason. */
export function outputSignal(): AbortSignal {
  const controller = new AbortController()
  process.stdout.on('error', error => controller.abort(error))
  return controller.signal
}

/** A server goes on when nobody reads what it says any more, or the disk is full that this goes to. */
export function goOnWithoutReader(): void {
  process.stdout.on('error', () => undefined)
}

/** A reader that leaves early, as `head` does, or a terminal that is closed, is no failure; all else is, a full disk for example. */
export function failUnlessReaderLeft(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EPIPE' && error.code !== 'EIO') fail(new Error(`cannot write the output: ${error.message}`))
}

/** One Ctrl-C arrives twice where npm stands between: from the terminal, and passed on by npm. */
const SAME_KEY_PRESS_MS = 300

/**
 * Fires at the first SIGINT, SIGTERM or SIGHUP. The next one ends the process at once, with the exit code of a shell; but not
 * SIGHUP, of which a terminal that is closed may send several.
 */
export function stopSignal(): AbortSignal {
  const controller = new AbortController()
  let firstAt = 0
  const onSignal = (name: NodeJS.Signals): void => {
    if (!controller.signal.aborted) {
      firstAt = performance.now()
      controller.abort(name)
      if (name === 'SIGHUP') process.once('exit', closeStandardStreams)
    } else if (name !== 'SIGHUP' && performance.now() - firstAt > SAME_KEY_PRESS_MS) {
      process.exit(128 + constants.signals[name])
    }
  }
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, onSignal)
  return controller.signal
}

/** At its end Node.js restores the settings of its terminal, and aborts where that is gone, but for a stream that is closed. */
function closeStandardStreams(): void {
  for (const fd of [0, 1, 2]) {
    try {
      closeSync(fd)
    } catch {
      // It is closed already.
    }
  }
}

/** Waits until the signal has fired. */
export async function untilStopped(stop: AbortSignal): Promise<void> {
  if (!stop.aborted) await once(stop, 'abort')
}
