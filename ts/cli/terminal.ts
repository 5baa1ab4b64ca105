import { once } from 'node:events'
import { closeSync } from 'node:fs'
import { constants } from 'node:os'
import { shortened } from '../errors.js'

/**
 * Characters in untrusted text that a terminal would interpret: C0 and C1 controls, line separators, bidi controls and lone
 * surrogates.
 */
export const CONTROL_CHARACTERS = /[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu

/** Escapes {@link CONTROL_CHARACTERS} as JSON does, so a line of JSON keeps its value. */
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

/** Writes a line to standard error. */
export function printError(line: string): void {
  process.stderr.write(`${escapeControls(line)}\n`)
}

/** The width available for a line. It is unlimited for a pipe, and for a terminal that reports 0, as some containers do. */
export function terminalWidth(): number {
  return process.stdout.columns || Infinity
}

/** Breaks a line at spaces, and indents the continuations. A word that is too long stays whole, so that it can be copied. */
export function wrapped(line: string, width: number): string[] {
  const indent = ' '.repeat(line.length - line.trimStart().length + 2)
  const lines: string[] = []
  let current = ''
  for (const word of line.match(/ *[^ ]+/g) ?? []) {
    if (current === '' || current.length + word.length <= width) current += word
    else {
      lines.push(current)
      current = indent + word.trimStart()
    }
  }
  return [...lines, current]
}

/** Prints a text after a mark. In a terminal it is wrapped, and further lines are indented to its start. */
export function printBeside(mark: string, text: string): void {
  for (const [index, line] of wrapped(text, terminalWidth() - mark.length).entries())
    print((index === 0 ? mark : ' '.repeat(mark.length)) + line.trimStart())
}

/** Writes a line to standard error, wrapped if that is a terminal. */
export function printErrorWrapped(line: string): void {
  wrapped(line, process.stderr.columns || Infinity).forEach(printError)
}

/** The `onError` of a client: prints a background error as a warning. */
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

const NAME_SERVER_SOURCES: Readonly<Record<string, string>> = {
  env: 'the environment variable NAMESRV_ADDR',
  default: 'the default of the option --name-server'
}
let nameServerSource: string | undefined

/** Notes where the running command has its name servers from, as Commander names it. */
export function setNameServerSource(source: string | undefined): void {
  nameServerSource = NAME_SERVER_SOURCES[source ?? '']
}

/** Errors of the clients name their options; this names the flags instead. */
export function inFlagTerms(text: string): string {
  return text
    .replaceAll('the option namesrvAddr', nameServerSource ?? 'the option --name-server')
    .replace(/(?<=^there are several clusters .*; )name one of them$/, 'name one with --cluster')
    .replace(/(?<= already has a (topic|group) \S+; use )update\(\)/, '$1s update')
    .replaceAll('set the option credentials', 'set ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY')
    .replaceAll('set the option tunnel', 'add --tunnel')
    .replaceAll('credentials.secretKey', 'ROCKETMQ_SECRET_KEY')
    .replaceAll('tls.passphrase', 'ROCKETMQ_TLS_PASSPHRASE')
    .replaceAll('option tls.servername', 'option --tls-server-name')
    .replaceAll(/(?<=(?:options?|and|of) )tls\.(ca|cert|key)\b/g, '--tls-$1')
    .replaceAll(/option tls\b(?!\.\w)/g, 'option --tls')
    .replaceAll('needs allowDeletions', 'needs --allow-deletions')
    .replaceAll('without onlyGroup', 'without --only-group')
}

/** Commander echoes whole values, which may be misplaced secrets. */
function withoutValues(text: string): string {
  return text
    .replace(
      /(?<= (?:argument|value) ').*?(?='(?: from env '\w+')? is invalid)|(?<=^unknown command ').*(?=')/s,
      shortened
    )
    .replace(/(?<=^unknown option '[^=]*)=.*(?=')/s, '')
}

/**
 * Exits when stdout cannot be written: quietly with the current `process.exitCode` if the reader closed the pipe, otherwise with
 * the error.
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

/** Keeps a server running when its stdout is closed or its disk is full. */
export function ignoreOutputErrors(): void {
  process.stdout.on('error', () => undefined)
}

/** Fails on an output error such as a full disk. A closed pipe or terminal is not an error. */
export function failUnlessReaderLeft(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EPIPE' && error.code !== 'EIO') fail(new Error(`cannot write the output: ${error.message}`))
}

/** Under npm one Ctrl-C arrives twice: from the terminal, and forwarded by npm. */
const SAME_KEY_PRESS_MS = 300

/**
 * Aborts on the first SIGINT, SIGTERM, SIGHUP or SIGBREAK (Ctrl-Break on Windows). A second signal exits at once, with a shell's
 * exit code. A closing terminal may send SIGHUP several times, so that does not.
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
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGBREAK'] as const) process.on(name, onSignal)
  return controller.signal
}

/** On exit Node.js restores the terminal settings, and aborts if the terminal is gone, unless the streams are closed. */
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
