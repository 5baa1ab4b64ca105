/** Runs tests as `npm test` does, and reports the lines of ts/ that none of them has run. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { join, relative, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'

const RECORDS = resolve('build/coverage')
const REPORT = 'build/coverage.txt'
/** Lines that only close something, and comments. */
const NO_CODE = /^\s*(?:[)\]};,]*$|\/\/|\/?\*)/

/** By bundle, whether any process has run each line. */
function mergedRecords() {
  const merged = new Map()
  for (const name of readdirSync(RECORDS)) {
    const bundle = name.split('@')[1]
    const lines = readFileSync(join(RECORDS, name))
    merged.set(bundle, merged.get(bundle)?.map((hasRun, at) => hasRun | lines[at]) ?? lines)
  }
  return merged
}

/** By source file, whether each of its lines with code has run. */
function sourceLines() {
  const files = new Map()
  for (const [bundle, hasRun] of mergedRecords()) {
    const path = join('build/ts', bundle)
    const map = new SourceMap(JSON.parse(readFileSync(`${path}.map`, 'utf8')))
    for (const [at, text] of readFileSync(path, 'utf8').split('\n').entries()) {
      const { generatedLine, originalSource, originalLine } = map.findEntry(at, text.search(/\S|$/))
      if (generatedLine !== at || NO_CODE.test(text)) continue
      const file = relative('.', fileURLToPath(originalSource)).replaceAll(sep, '/')
      if (!files.has(file)) files.set(file, new Map())
      const lines = files.get(file)
      lines.set(originalLine + 1, lines.get(originalLine + 1) === true || hasRun[at] === 1)
    }
  }
  return files
}

function report(files) {
  const folders = {}
  const missing = []
  for (const [file, lines] of files) {
    const notRun = [...lines.keys()].filter(line => !lines.get(line)).toSorted((a, b) => a - b)
    if (notRun.length > 0) missing.push(`${file}: ${notRun.join(' ')}\n`)
    const folder = (folders[/^ts\/(?:[^/]+\/)?/.exec(file)[0]] ??= { lines: 0, 'not run': 0 })
    folder.lines += lines.size
    folder['not run'] += notRun.length
  }
  for (const folder of Object.values(folders))
    folder['% run'] = Math.floor(100 - (100 * folder['not run']) / folder.lines)
  console.table(folders)
  writeFileSync(REPORT, missing.toSorted().join(''))
  console.log(`${REPORT} lists the lines that have not run.`)
}

rmSync(RECORDS, { recursive: true, force: true })
mkdirSync(RECORDS, { recursive: true })
const tests = process.argv.length > 2 ? process.argv.slice(2) : ['unit', 'integration']
const preload = `--require ${JSON.stringify(resolve('scripts/coverage/record.cjs'))}`
const env = {
  ...process.env,
  NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} ${preload}`,
  ROCKETMQ_COVERAGE_DIRECTORY: RECORDS
}
const { status } = spawnSync(process.execPath, ['scripts/test.mjs', ...tests], { env, stdio: 'inherit' })
report(sourceLines())
process.exitCode = status ?? 1
