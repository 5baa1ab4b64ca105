/**
 * Each process of the tests loads this first, and notes at its exit which lines of the bundles have run.
 * NODE_V8_COVERAGE would also write the source maps, which is gigabytes for the hundreds of processes of a run.
 */
const { readFileSync, writeFileSync } = require('node:fs')
const { Session } = require('node:inspector')
const { basename, join } = require('node:path')
const { fileURLToPath } = require('node:url')
const { threadId } = require('node:worker_threads')

const BUNDLE = /^file:.*\/build\/ts\/[^/]*bundle\.js$/
const output = process.env.ROCKETMQ_COVERAGE_DIRECTORY

/** A byte for each line, which is 1 if the first character of its code has run. */
function linesThatRan(path, functions) {
  const text = readFileSync(path, 'utf8')
  const hasRun = new Uint8Array(text.length)
  // An inner range overrides the one around it.
  const ranges = functions.flatMap(each => each.ranges)
  ranges.sort((a, b) => a.startOffset - b.startOffset || b.endOffset - a.endOffset)
  for (const { startOffset, endOffset, count } of ranges) hasRun.fill(Math.min(count, 1), startOffset, endOffset)
  return Uint8Array.from(text.matchAll(/(?<=^|\n) */g), indent => hasRun[indent.index + indent[0].length])
}

const session = new Session()
session.connect()
session.post('Profiler.enable')
session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
process.on('exit', () => {
  session.post('Profiler.takePreciseCoverage', (error, taken) => {
    if (error) throw error
    for (const { url, functions } of taken.result.filter(script => BUNDLE.test(script.url))) {
      const path = fileURLToPath(url)
      writeFileSync(
        join(output, `${process.pid}-${threadId}-${Date.now()}@${basename(path)}`),
        linesThatRan(path, functions)
      )
    }
  })
})
