/** The summary of a test run. */
import { errorsOf, failedTests } from './results.mjs'
import { secondsSince } from './steps.mjs'

const SLOWEST = 5

/** Prints the slowest files, the totals and the failures, and returns whether everything passed. */
export function report(results) {
  const files = results.filter(({ tests }) => tests !== undefined)
  if (files.length > 2 * SLOWEST) {
    console.log('\nSlowest files')
    const slowest = files.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST)
    for (const { name, seconds } of slowest) console.log(`${String(seconds).padStart(6)} s  ${name}`)
  }
  const total = kind => files.reduce((sum, { tests }) => sum + tests[kind], 0)
  const failed = results.filter(({ passed }) => !passed)
  if (failed.length === 0 && total('passed') === 0) failed.push({ name: 'no test ran: check the names', output: '' })
  // They are repeated here, because a long log is often cut in the middle.
  for (const { name, output } of failed) if (output !== '') console.log(`\nErrors of ${name}\n${errorsOf(output)}`)
  console.log(`\nTests: ${total('passed')} passed, ${total('failed')} failed, ${total('skipped')} skipped`)
  console.log(`${failed.length === 0 ? 'Passed' : 'FAILED'} in ${secondsSince(0)} s`)
  for (const { name, output } of failed) console.log([`  ${name}`, ...failedTests(output)].join('\n    '))
  return failed.length === 0
}
