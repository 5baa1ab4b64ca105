#!/usr/bin/env node
/** The command line as a process. */
import type { Io } from './io.js'
import { run } from './run.js'
import { exitOnSignalsAsFirstProcess, stopSignal } from './signals.js'

const io: Io = {
  // Node.js opens it on first use, and most commands leave it alone.
  get stdin() {
    return process.stdin
  },
  stdout: process.stdout,
  stderr: process.stderr,
  env: process.env,
  stopSignal,
  onOutputError: listener => process.stdout.on('error', listener),
  onFatal: exitCode => process.exit(exitCode)
}

exitOnSignalsAsFirstProcess()
// A failure to write to stderr cannot be reported anywhere.
process.stderr.on('error', () => undefined)
// Under `node --eval` no script precedes the arguments.
const hasScript = !process.execArgv.some(flag => /^(-e|--eval|-p|--print)$/.test(flag))
void run(process.argv.slice(hasScript ? 2 : 1), io).then(exitCode => (process.exitCode = exitCode))
