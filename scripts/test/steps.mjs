/** Runs programs side by side. It prints a line for each, and the output of those that fail. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants, getPriority, setPriority } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { spawnArguments } from '../spawn-arguments.mjs'
import { countTests, withoutPasses } from './results.mjs'

/** After this long without a line, it says what is running. */
const PROGRESS_MS = 20_000
/** How long a program gets to stop its own children, and those to close its output. */
const GRACE_MS = 5_000
/** A failed test may leave a server running, which keeps its file from ending. */
const SILENCE_AFTER_FAILURE_MS = 180_000
const NAME_COLUMNS = 48

export const secondsSince = startMs => Math.round((performance.now() - startMs) / 1000)

/** A step's name, and for a build how far cargo has got. */
function describe(name, { output }) {
  const crates = [...output.matchAll(/^ *Compiling (\S+)/gm)]
  return crates.length === 0 ? name : `${name} (crate ${crates.length}, ${crates.at(-1)[1]})`
}

export class Steps {
  /** `{ name, passed, seconds, output, data, tests }` of each step that has ended. */
  results = []
  #isVerbose
  #running = new Map()
  #filesLeft = new Set()
  #progress = setInterval(() => this.#printProgress(), PROGRESS_MS).unref()

  constructor({ isVerbose }) {
    this.#isVerbose = isVerbose
    for (const signal of ['SIGINT', 'SIGTERM']) {
      process.once(signal, () => {
        for (const { child } of this.#running.values()) child.kill(signal)
        process.exit(128 + constants.signals[signal])
      })
    }
  }

  /** Lets each line say how many of these steps have yet to end. */
  expectFiles(names) {
    this.#filesLeft = new Set(names)
  }

  /**
   * Resolves with the step's result. `nice` lowers its priority, `isTest` counts the tests in its output, and `hasDataOnStdout` keeps that
   * stream apart, in `data`.
   */
  async run(name, [program, ...words], { cwd, env, nice, timeoutMs, isTest, hasDataOnStdout } = {}) {
    const startMs = performance.now()
    const options = { cwd, env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] }
    const child = spawn(...spawnArguments(program, words, options))
    if (nice !== undefined && child.pid !== undefined) setPriority(child.pid, Math.max(nice, getPriority()))
    const step = { child, output: '', data: '' }
    child.stdout.setEncoding('utf8').on('data', text => (step[hasDataOnStdout ? 'data' : 'output'] += text))
    child.stderr.setEncoding('utf8').on('data', text => (step.output += text))
    this.#running.set(name, step)
    let failure = await supervise(step, timeoutMs)
    this.#running.delete(name)

    const { output, data } = step
    const tests = isTest ? countTests(output) : undefined
    // A test can overwrite the exit code of its process.
    if (tests?.failed > 0) failure = `${tests.failed} of its tests failed`
    return this.#end({ name, seconds: secondsSince(startMs), output, data, tests }, failure)
  }

  /** Records a step that could not run. */
  fail(name, cause) {
    this.#end({ name, seconds: 0, output: '' }, cause)
  }

  #end(step, failure) {
    const result = { ...step, passed: failure === undefined }
    const { name, passed, seconds, output, tests } = result
    this.results.push(result)
    const columns = [
      `${passed ? 'ok    ' : 'FAILED'} ${name.padEnd(NAME_COLUMNS)}`,
      `${String(seconds).padStart(4)} s`,
      tests === undefined ? '' : `${String(tests.passed).padStart(4)} ${tests.passed === 1 ? 'test ' : 'tests'}`,
      this.#filesLeft.delete(name) ? `${String(this.#filesLeft.size).padStart(4)} left` : ''
    ]
    console.log(columns.join('').trimEnd())
    if (this.#isVerbose) console.log(output)
    else if (!passed) console.log(withoutPasses(output).replaceAll(/^ *(Compiling|Downloaded) .*\n/gm, ''))
    if (!passed) console.log(`${name} failed: ${failure}\n`)
    this.#progress.refresh()
    return result
  }

  #printProgress() {
    const [longest, ...others] = [...this.#running].map(([name, step]) => describe(name, step))
    if (longest === undefined) return
    console.log(`...    ${longest}${others.length === 0 ? '' : ` and ${others.length} more`}`)
  }
}

/** Waits for the end of a step's program, or stops it if it hangs. Resolves with why it has failed, if it has. */
async function supervise(step, timeoutMs) {
  const { child } = step
  let failure
  const stop = cause => {
    failure = cause
    child.kill()
    setTimeout(() => child.kill('SIGKILL'), GRACE_MS).unref()
  }
  const timeout =
    timeoutMs === undefined ? undefined : setTimeout(stop, timeoutMs, `it did not end within ${timeoutMs / 1000} s`)
  const silence = setTimeout(() => {
    if (step.output.includes('✖')) stop('it did not end after a test had failed')
  }, SILENCE_AFTER_FAILURE_MS)
  child.stdout.on('data', () => silence.refresh())
  const closed = new Promise(resolve => child.once('close', resolve))
  const [code, signal] = await once(child, 'exit').catch(error => [error.message])
  for (const timer of [timeout, silence]) clearTimeout(timer)
  await Promise.race([closed, pause(GRACE_MS, undefined, { ref: false })])
  for (const pipe of [child.stdout, child.stderr]) pipe.destroy()
  return failure ?? (code === 0 ? undefined : `it ended with ${signal ?? code}`)
}
