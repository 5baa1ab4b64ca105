/** The summary of a test run. */
import { stripVTControlCharacters } from 'node:util'
import { secondsSince } from './steps.mjs'

const MAX_ERROR_LINES = 40
const TOTALS = /^.*ℹ (tests|suites|pass|fail|cancelled|skipped|todo|duration_ms) ([\d.]+).*\n/gm

/** A file's output without its totals, which the summary adds up. */
export const withoutTotals = output => output.replaceAll(TOTALS, '')

function printTimes(title, results) {
  if (results.length > 0) console.log(`\n${title}`)
  for (const { name, seconds } of results) console.log(`${String(seconds).padStart(6)} s  ${name}`)
}

function printTotals(results) {
  const totals = { tests: 0, pass: 0, fail: 0, cancelled: 0, skipped: 0 }
  for (const { output } of results) {
    for (const [, name, count] of output.matchAll(TOTALS)) if (name in totals) totals[name] += Number(count)
  }
  console.log('\nNode.js tests')
  for (const [name, count] of Object.entries(totals)) console.log(`ℹ ${name} ${count}`)
}

/** The names of the tests that failed, as Node.js and cargo print them. */
function failedTests(output) {
  const lines = stripVTControlCharacters(output).matchAll(/^\s*✖ (.*) \([\d.]+ms\)$|^test (.*) \.\.\. FAILED$/gm)
  return new Set([...lines].map(([, node, rust]) => node ?? rust))
}

/** The errors of those tests. They are repeated at the end, because a long log is often cut in the middle. */
function errorsOf(output) {
  const start = output.search(/✖ failing tests:|^failures:$/m)
  const lines = output.slice(Math.max(start, 0)).trimEnd().split('\n')
  return (start < 0 ? lines.slice(-MAX_ERROR_LINES) : lines.slice(0, MAX_ERROR_LINES)).join('\n')
}

/** Prints times, totals and failures, and returns whether everything passed. */
export function report(results, files) {
  const ofFiles = results.filter(({ name }) => files.includes(name))
  printTimes(
    'Steps',
    results.filter(result => !ofFiles.includes(result))
  )
  printTimes('Slowest files', ofFiles.toSorted((a, b) => b.seconds - a.seconds).slice(0, 10))
  if (ofFiles.length > 0) printTotals(ofFiles)
  // A test can overwrite the exit code of its process.
  const failed = results.filter(({ passed, output }) => !passed || /^\S*ℹ (fail|cancelled) [1-9]/m.test(output))
  if (failed.length === 0 && !results.some(({ output }) => /ℹ pass [1-9]|ok\. [1-9]\d* passed/.test(output))) {
    failed.push({ name: 'no test ran: check the names', output: '' })
  }
  for (const { name, output } of failed) if (output !== '') console.log(`\nErrors of ${name}\n${errorsOf(output)}`)
  console.log(`\n${failed.length === 0 ? 'Passed' : 'FAILED'} in ${secondsSince(0)} s`)
  for (const { name, output } of failed) console.log([`  ${name}`, ...failedTests(output)].join('\n    '))
  return failed.length === 0
}
