import { type Command, Option } from 'commander'
import type { Terminal } from './terminal.js'

/** The flags that `addLogFlags` adds. */
export interface LogFlags {
  readonly logLevel: string
  readonly logFormat: 'text' | 'json'
}

interface LogRecord {
  readonly level: string
  readonly message: string
  /** Events have a name, and a message that repeats their fields. */
  readonly event?: string
  /** The replica group, if the node runs several. */
  readonly broker?: string | undefined
}

/** A record as the addon writes it. */
interface NativeRecord extends LogRecord {
  readonly span?: { readonly broker?: string }
  readonly spans?: unknown
}

/** Adds `--log-level` and `--log-format`. */
export function addLogFlags(command: Command): Command {
  return command
    .addOption(
      new Option('--log-level <level>', 'least severe level to log')
        .choices(['error', 'warn', 'info', 'debug'])
        .default('info')
    )
    .addOption(
      new Option('--log-format <format>', 'format of the log on stderr').choices(['text', 'json']).default('text')
    )
}

/** Prints the log of this process's servers to stderr. Lines are held until `show()`, so that they follow the banner. */
export class ServerLog {
  readonly #terminal: Terminal
  readonly #flags: LogFlags
  #held: string[] | undefined = []

  private constructor(terminal: Terminal, flags: LogFlags) {
    this.#terminal = terminal
    this.#flags = flags
  }

  static async start(terminal: Terminal, flags: LogFlags): Promise<ServerLog> {
    const { startLogging } = await import('../native.js')
    const log = new ServerLog(terminal, flags)
    startLogging(flags.logLevel, line => {
      const { span, spans: _, ...record } = JSON.parse(line) as NativeRecord
      log.#add({ ...record, broker: span?.broker })
    })
    return log
  }

  /** Prints warnings, by default those of a server's start. */
  warn(warnings: readonly string[], event = 'startup_warning'): void {
    for (const message of this.#flags.logLevel === 'error' ? [] : warnings) {
      if (this.#flags.logFormat === 'json') this.#add({ level: 'WARN', message, event })
      else this.#terminal.printError(`warning: ${message}`)
    }
  }

  show(): void {
    for (const line of this.#held ?? []) this.#terminal.printError(line)
    this.#held = undefined
  }

  #add(record: LogRecord): void {
    const timestamp = new Date().toISOString()
    const line =
      this.#flags.logFormat === 'json' ? JSON.stringify({ timestamp, ...record }) : `${timestamp} ${text(record)}`
    if (this.#held === undefined) this.#terminal.printError(line)
    else this.#held.push(line)
  }
}

function text({ level, message, event, broker, ...fields }: LogRecord): string {
  const details = Object.entries(event === undefined ? fields : {}).map(
    ([key, value]) => ` ${key}=${JSON.stringify(value)}`
  )
  return `${level} ${broker === undefined ? '' : `${broker}: `}${message}${details.join('')}`
}
