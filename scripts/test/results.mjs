/** Reads the output of a test program, which is Node.js's or Rust's. */
import { stripVTControlCharacters } from 'node:util'

const MAX_ERROR_LINES = 40

const sum = (text, pattern) => [...text.matchAll(pattern)].reduce((total, [, number]) => total + Number(number), 0)

/** How many tests have passed, have failed and were skipped. */
export function countTests(output) {
  const text = stripVTControlCharacters(output)
  return {
    passed: sum(text, /^ℹ pass (\d+)/gm) + sum(text, /^test result: .* (\d+) passed;/gm),
    failed: sum(text, /^ℹ (?:fail|cancelled) (\d+)/gm) + sum(text, /^test result: .* (\d+) failed;/gm),
    skipped: sum(text, /^ℹ skipped (\d+)/gm) + sum(text, /^test result: .* (\d+) ignored;/gm)
  }
}

/** The names of the tests that failed. */
export function failedTests(output) {
  const lines = stripVTControlCharacters(output).matchAll(/^\s*✖ (.*) \([\d.]+ms\)$|^test (.*) \.\.\. FAILED$/gm)
  return new Set([...lines].map(([, node, rust]) => node ?? rust))
}

/** The output without the lines of tests that passed, and without Node's repetition of the failures. */
export function withoutPasses(output) {
  const [beforeRepetition] = output.split('✖ failing tests:')
  return beforeRepetition.replaceAll(/^(?:\S*\s*✔ .*|test .* \.\.\. ok|\S*ℹ \w+ [\d.]+\S*)\n/gm, '')
}

/** The beginning of the errors, or the end of an output that lists none. */
export function errorsOf(output) {
  const start = output.search(/✖ failing tests:|^failures:$/m)
  const lines = output.slice(Math.max(start, 0)).trimEnd().split('\n')
  return (start < 0 ? lines.slice(-MAX_ERROR_LINES) : lines.slice(0, MAX_ERROR_LINES)).join('\n')
}
