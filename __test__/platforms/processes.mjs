/** Runs programs and test files on the Node.js of another platform. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathWithoutRust } from '../install/project.mjs'

const TIMEOUT_MS = 10 * 60_000
const FILES_AT_ONCE = 2

/** Resolves with the exit code and the output. That goes to a file, because Wine cannot write to a pipe of Linux. */
export async function node({ command: [program, ...words], env }, args, cwd, log) {
  mkdirSync(dirname(log), { recursive: true })
  const file = openSync(log, 'w')
  const child = spawn(program, [...words, ...args], {
    cwd,
    env: { ...process.env, PATH: pathWithoutRust, ...env },
    stdio: ['ignore', file, file],
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL'
  })
  closeSync(file)
  const [status] = await once(child, 'exit')
  return { status, text: readFileSync(log, 'utf8') }
}

/**
 * Runs files of the integration tests, each with its own log in the directory `logs`, and prints a line for each.
 * Resolves with the counts of tests, and the names of the files that failed.
 */
export async function runTests({ runtime, directory }, names, logs) {
  const counts = { tests: 0, pass: 0, skipped: 0 }
  const failed = []
  const waiting = [...names]
  let left = names.length

  async function runFile(name) {
    const startMs = Date.now()
    const args = ['--test-reporter=spec', `build/__test__/integration/${name}.test.js`]
    const { status, text } = await node(runtime, args, directory, join(logs, `${name}.log`))
    for (const what of Object.keys(counts))
      counts[what] += Number(new RegExp(`^ℹ ${what} (\\d+)`, 'm').exec(text)?.[1] ?? 0)
    if (status !== 0) failed.push(name)
    const seconds = String(Math.round((Date.now() - startMs) / 1000))
    console.log(
      `  ${(status === 0 ? 'ok' : 'FAILED').padEnd(7)}${name.padEnd(40)}${seconds.padStart(4)} s  ${--left} left`
    )
  }

  async function runWaiting() {
    while (waiting.length > 0) await runFile(waiting.shift())
  }

  await Promise.all(Array.from({ length: FILES_AT_ONCE }, runWaiting))
  return { ...counts, failed }
}
