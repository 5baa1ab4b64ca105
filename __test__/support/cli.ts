/** The command line, inside the test or in a child process. */
import assert from 'node:assert/strict'
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import './background-errors.js'
import { MemoryIo } from './memory-io.js'
import { ownedUntilExit } from './owned.js'
import { USER_ENV } from './package-copy.js'
import { repositoryRoot } from './repository.js'
import { until } from './until.js'

/** The file that a child process runs. */
export const main = join(repositoryRoot(), 'dist', 'cli', 'main.js')

/** Windows cannot signal a child without killing it, so there the child emits the signal when it receives its name. */
const RELAYS_SIGNALS = process.platform === 'win32'
const SIGNAL_RELAY = `data:text/javascript,process.on('message', name => process.emit(name, name)).channel.unref()`

/**
 * Servers have one log for the whole process, `lite tail` would share the connections of the test's `follow()`, and
 * `demo` measures its process.
 */
const PROCESS_COMMANDS = /^(broker|namesrv|console|gateway|demo|lite tail)\b/
/** Only a kill ends `--watch`, and AWS's SDK reads the environment of the process. */
const PROCESS_ARGUMENTS = /^(--watch|s3:)/

type Child = ChildProcessByStdio<Writable, Readable | null, Readable>

interface ProcessOptions {
  /** The file descriptor that its standard output goes to; by default it is read here. */
  readonly output?: number
  /** The command line of another build, which has its own addon. */
  readonly program?: string | undefined
}

function needsProcess(words: readonly string[]): boolean {
  if (words.includes('--help')) return false
  return PROCESS_COMMANDS.test(words.join(' ')) || words.some(word => PROCESS_ARGUMENTS.test(word))
}

function startProcess(
  words: readonly string[],
  env: NodeJS.ProcessEnv,
  { output, program = main }: ProcessOptions = {}
): Child {
  const preload = RELAYS_SIGNALS ? ['--import', SIGNAL_RELAY] : []
  return spawn(process.execPath, [...preload, program, ...words], {
    stdio: ['pipe', output ?? 'pipe', 'pipe', RELAYS_SIGNALS ? 'ipc' : 'ignore'],
    env: { ...(program === main ? process.env : USER_ENV), ...env }
  }) as Child
}

/** One run of `rocketmq-native`. It runs inside the test, unless it needs a process or `spawnCli` starts it. */
export class Cli {
  readonly #io: MemoryIo
  readonly #child: Child | undefined
  readonly #ended: Promise<unknown>
  #result: number | string | null = null

  /** @param env what its environment has beside that of this process */
  constructor(commandArguments: readonly string[], env: NodeJS.ProcessEnv = {}, asProcess?: ProcessOptions) {
    this.#io = new MemoryIo({ ...process.env, ...env })
    if (asProcess === undefined && !needsProcess(commandArguments)) {
      this.#ended = this.#runHere([...commandArguments])
      return
    }
    const child = startProcess(commandArguments, env, asProcess)
    this.#child = child
    this.#ended = once(child, 'close').finally(ownedUntilExit(() => child.kill('SIGKILL')))
    child.on('exit', (exitCode, signal) => (this.#result = exitCode ?? signal))
    child.stdout?.pipe(this.#io.stdout)
    child.stderr.pipe(this.#io.stderr)
  }

  async #runHere(commandArguments: readonly string[]): Promise<void> {
    // Many tests import this file only to start servers.
    const { run } = await import('../../ts/cli/run.js')
    this.#result = await run(commandArguments, this.#io)
  }

  get #process(): Child {
    assert.ok(this.#child, 'this needs a process: start the command with spawnCli()')
    return this.#child
  }

  /** Its process id. */
  get pid(): number | undefined {
    return this.#process.pid
  }

  /** Whether it has not ended yet. */
  get isRunning(): boolean {
    return this.#result === null
  }

  /** Its standard input. */
  get stdin(): Writable {
    return (this.#child ?? this.#io).stdin
  }

  /** Its standard output so far. */
  get stdout(): string {
    return this.#io.stdout.text
  }

  /** Its standard error so far. */
  get stderr(): string {
    return this.#io.stderr.text
  }

  /** The lines of standard output. */
  get lines(): string[] {
    return this.stdout.split('\n').filter(line => line !== '')
  }

  /** Waits for the end; the exit code, or the name of the signal. */
  async exited(): Promise<number | string | null> {
    await this.#ended
    return this.#result
  }

  /** Presses Ctrl-C, or sends another signal, and waits for the end. */
  interrupt(signal: NodeJS.Signals = 'SIGINT'): Promise<number | string | null> {
    if (RELAYS_SIGNALS && signal !== 'SIGKILL') this.#process.send(signal)
    else this.#process.kill(signal)
    return this.exited()
  }

  /** Reads no more of its standard output, as `head` does. */
  stopReading(): void {
    this.#process.stdout?.destroy()
  }

  /** Waits until standard output matches; the command must not end before. */
  async untilPrinted(pattern: RegExp): Promise<void> {
    const printed = (): boolean => pattern.test(this.stdout) || !this.isRunning
    await until(`${pattern} is printed`, printed, { everyMs: 5 })
    assert.match(this.stdout, pattern, this.stderr)
  }

  /** Waits until a server is ready; the addresses that it printed. */
  async untilServing(): Promise<{ nameServer: string; broker: string }> {
    await this.untilPrinted(/^ready in \d+ ms, Ctrl-C stops$/m)
    const address = (what: string): string => new RegExp(`^ {2}${what} +(\\S+)`, 'm').exec(this.stdout)?.[1] ?? ''
    return { nameServer: address('name server'), broker: address('broker') }
  }

  /** Waits for the end with exit code 1, nothing on standard output, and one line on standard error. */
  async failsWith(message: RegExp): Promise<void> {
    assert.equal(await this.exited(), 1, this.stdout)
    assert.match(this.stderr, message)
    assert.match(this.stderr, /^rocketmq-native: [^\n]+\n$/)
    assert.equal(this.stdout, '')
  }

  /** Kills its process. A command inside the test is asked to stop, and awaited. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#child?.kill('SIGKILL')
    this.#io.stop()
    await this.#ended
  }
}

/** Runs `rocketmq-native` with these arguments. */
export function cli(...commandArguments: readonly string[]): Cli {
  return new Cli(commandArguments)
}

/**
 * Runs it in a child process: for signals, kills and pipes, and for variables that Node.js or the addon reads, such as
 * HOME. It also suits a command that would wait for ever if the test failed, because the child is killed when
 * disposed, or when this process ends.
 */
export function spawnCli(
  commandArguments: readonly string[],
  env: NodeJS.ProcessEnv = {},
  options: ProcessOptions = {}
): Cli {
  return new Cli(commandArguments, env, options)
}

/** Runs a command, which has to succeed. */
export async function succeeds(commandArguments: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Cli> {
  const command = new Cli(commandArguments, env)
  assert.equal(await command.exited(), 0, command.stderr)
  return command
}
