/** Runs the programs of docs/operate/migration.md as they are printed. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { repositoryRoot } from '../../support/repository.js'

/** The page from a heading on. */
export function pageFrom(heading: string): string {
  const page = readFileSync(join(repositoryRoot(), 'docs/operate/migration.md'), 'utf8')
  const start = page.indexOf(`# ${heading}\n`)
  assert.ok(start >= 0, `the page has no heading "${heading}"`)
  return page.slice(start)
}

/** What the first program under a heading prints, for this name server and group. */
export async function runProgram(heading: string, nameServer: string, group = 'billing'): Promise<string> {
  const documented = /```ts\n(.*?)```/s.exec(pageFrom(heading))![1]!
  const program = documented.replace('127.0.0.1:9876', nameServer).replace("'billing'", `'${group}'`)
  const words = ['--input-type=module', '--eval', program]
  return (await promisify(execFile)(process.execPath, words, { cwd: repositoryRoot() })).stdout.trim()
}

/** What the page's program counts on one broker, such as `lag 0, retries and delayed 0, timers 0`. */
export async function countWaiting(nameServer: string, broker: string, group: string): Promise<string> {
  const printed = await runProgram('When the old brokers are empty', nameServer, group)
  return new RegExp(`^${broker}: (.*)$`, 'm').exec(printed)?.[1] ?? assert.fail(printed)
}
