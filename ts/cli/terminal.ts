import { once } from 'node:events'
import { shortened } from '../errors.js'
import { withFlagTerms } from './flag-terms.js'
import type { Input, Io, Output } from './io.js'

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

const NAME_SERVER_SOURCES: Readonly<Record<string, string>> = {
  env: 'the environment variable NAMESRV_ADDR',
  default: 'the default of the option --name-server'
}

/** The input, output and exit code of one run of a command. */
export class Terminal {
  readonly stdout: Output
  readonly stderr: Output
  readonly env: NodeJS.ProcessEnv
  /** A command sets it to report a negative result, such as a fault that it has found. */
  exitCode = 0
  readonly #io: Io
  #nameServerSource: string | undefined

  constructor(io: Io) {
    this.stdout = io.stdout
    this.stderr = io.stderr
    this.env = io.env
    this.#io = io
  }

  get stdin(): Input {
    return this.#io.stdin
  }

  /** The width of a line. It is unlimited for a pipe, and for a terminal that reports 0, as some containers do. */
  get width(): number {
    return this.stdout.columns || Infinity
  }

  /** Writes a line to standard output. */
  readonly print = (line = ''): void => {
    this.stdout.write(`${escapeControls(line)}\n`)
  }

  /** Writes a line to standard error. Status lines go there too, so that standard output has only results. */
  readonly printError = (line: string): void => {
    this.stderr.write(`${escapeControls(line)}\n`)
  }

  /** Writes a line to standard error, wrapped if that is a terminal. */
  readonly printErrorWrapped = (line: string): void => {
    wrapped(line, this.stderr.columns || Infinity).forEach(this.printError)
  }

  /** The `onError` of a client: prints a background error as a warning. */
  readonly warn = (error: Error, doing: string): void => {
    this.printError(`warning: ${doing}: ${this.inFlagTerms(error.message)}`)
  }

  /** Prints a text after a mark. In a terminal it is wrapped, and further lines are indented to its start. */
  printBeside(mark: string, text: string): void {
    for (const [index, line] of wrapped(text, this.width - mark.length).entries())
      this.print((index === 0 ? mark : ' '.repeat(mark.length)) + line.trimStart())
  }

  /** Notes where the running command has its name servers from, as Commander names it. */
  setNameServerSource(source: string | undefined): void {
    this.#nameServerSource = NAME_SERVER_SOURCES[source ?? '']
  }

  /** Errors of the clients name their options; this names the flags instead. */
  inFlagTerms(text: string): string {
    return withFlagTerms(text, this.#nameServerSource)
  }

  /** Reports a failure with one line on standard error and exit code 1. */
  fail(error: unknown): void {
    const text = error instanceof Error ? error.message : String(error)
    const line = withoutValues(text.replace(/^error: /, '')).replaceAll(/\s*\n\s*/g, ' ')
    this.printError(`rocketmq-native: ${this.inFlagTerms(line)}`)
    this.exitCode = 1
    this.#io.onFatal(this.exitCode)
  }

  /** Fails on an output error such as a full disk. A closed pipe or terminal is not an error. */
  failUnlessReaderLeft(error: NodeJS.ErrnoException): void {
    if (!hasReaderLeft(error)) this.fail(new Error(`cannot write the output: ${error.message}`))
  }

  /** Makes an error of stdout fatal. If the reader has closed the pipe, nothing is printed and the exit code stays. */
  exitOnOutputError(): void {
    this.#io.onOutputError(error => {
      if (hasReaderLeft(error)) this.#io.onFatal(this.exitCode)
      else this.failUnlessReaderLeft(error)
    })
  }

  /** Fires when standard output cannot be written any more, with the error as its reason. */
  outputSignal(): AbortSignal {
    const controller = new AbortController()
    this.#io.onOutputError(error => controller.abort(error))
    return controller.signal
  }

  /** Keeps a server running when its stdout is closed or its disk is full. */
  ignoreOutputErrors(): void {
    this.#io.onOutputError(() => undefined)
  }

  /** See {@link Io.stopSignal}. */
  stopSignal(): AbortSignal {
    return this.#io.stopSignal()
  }
}

function hasReaderLeft({ code }: NodeJS.ErrnoException): boolean {
  return code === 'EPIPE' || code === 'EIO'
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

/** Waits until the signal has fired. */
export async function untilStopped(stop: AbortSignal): Promise<void> {
  if (!stop.aborted) await once(stop, 'abort')
}
