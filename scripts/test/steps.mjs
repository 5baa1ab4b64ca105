/** Runs programs side by side, prints the output of each in one piece, and reports all failures at the end. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants, getPriority, setPriority } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'

const PROGRESS_MS = 30_000
/** How long a program gets to stop its own children, and those to close its output. */
const GRACE_MS = 5_000
/** A failed test may leave a server running, which keeps its file from ending. */
const SILENCE_AFTER_FAILURE_MS = 180_000

export const secondsSince = startMs => Math.round((performance.now() - startMs) / 1000)

export class Steps {
  /** `{ name, passed, seconds, output }` of each step that has ended. */
  results = []
  #running = new Map()
  #progress = setInterval(
    () => console.log(`... running: ${[...this.#running.keys()].join(', ')}`),
    PROGRESS_MS
  ).unref()

  constructor() {
    for (const signal of ['SIGINT', 'SIGTERM']) {
      process.once(signal, () => {
        for (const child of this.#running.values()) child.kill(signal)
        process.exit(128 + constants.signals[signal])
      })
    }
  }

  /**
   * Resolves with whether the program succeeded. `live` prints its output as it comes,
   * `shorten` picks what is printed of the output, and `nice` lowers its priority.
   */
  async run(name, [program, ...words], { env, live, nice, timeoutMs, shorten = output => output } = {}) {
    const startMs = performance.now()
    const shell = process.platform === 'win32' && program === 'npm'
    const child = spawn(program, words, { env: { ...process.env, ...env }, shell, stdio: ['ignore', 'pipe', 'pipe'] })
    if (nice !== undefined && child.pid !== undefined) setPriority(child.pid, Math.max(nice, getPriority()))
    this.#running.set(name, child)
    let output = ''
    for (const pipe of [child.stdout, child.stderr]) pipe.setEncoding('utf8').on('data', text => (output += text))
    if (live) for (const pipe of [child.stdout, child.stderr]) pipe.on('data', text => process.stdout.write(text))
    let failure
    const stop = cause => {
      failure = cause
      child.kill()
      setTimeout(() => child.kill('SIGKILL'), GRACE_MS).unref()
    }
    const timeout =
      timeoutMs === undefined ? undefined : setTimeout(stop, timeoutMs, `it did not end within ${timeoutMs / 1000} s`)
    const silence = setTimeout(() => {
      if (output.includes('✖')) stop('it did not end after a test had failed')
    }, SILENCE_AFTER_FAILURE_MS)
    child.stdout.on('data', () => silence.refresh())
    const closed = new Promise(resolve => child.once('close', resolve))
    const [code, signal] = await once(child, 'exit').catch(error => [error.message])
    for (const timer of [timeout, silence]) clearTimeout(timer)
    await Promise.race([closed, pause(GRACE_MS, undefined, { ref: false })])
    for (const pipe of [child.stdout, child.stderr]) pipe.destroy()
    this.#running.delete(name)
    if (code !== 0) failure ??= `it ended with ${signal ?? code}`

    const result = { name, passed: failure === undefined, seconds: secondsSince(startMs), output }
    this.results.push(result)
    console.log(`\n=== ${name}: ${result.passed ? 'passed' : `FAILED, ${failure}`} (${result.seconds} s)`)
    if (!live && output !== '') console.log(shorten(output).trimEnd())
    this.#progress.refresh()
    return result.passed
  }

  /** Records a step that could not run. */
  fail(name, cause) {
    this.results.push({ name, passed: false, seconds: 0, output: '' })
    console.log(`\n=== ${name}: FAILED, ${cause}`)
  }
}
