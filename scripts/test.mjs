/** Builds what the chosen tests need, and runs them. It goes on after a failure, so that one run shows all of them. */
import { availableParallelism } from 'node:os'
import { InvalidArgumentError, program } from 'commander'
import { placeTestAddon } from './test/addon.mjs'
import { report, withoutTotals } from './test/report.mjs'
import { Steps } from './test/steps.mjs'
import { DEFAULT_SUITES, runFiles, selectFiles } from './test/suites.mjs'

/** A step that hangs fails by name instead of holding everything up. */
const TIMEOUT_MS = 45 * 60_000

function count(text) {
  if (/^[1-9]\d{0,2}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a number from 1 to 999.')
}

program
  .name('npm test --')
  .argument('[tests...]', 'rust, interop-core, or folders and files of __test__', DEFAULT_SUITES)
  .option('--name <text>', 'only the tests whose names match')
  .option('--late', 'delay routes and background threads in the Node.js tests, to expose races')
  // Most files wait more than they compute.
  .option('--jobs <count>', 'the most files that run at once', count, Math.min(3 * availableParallelism(), 16))
  .parse()
const options = program.opts()
const [names] = program.processedArgs
let files
try {
  files = selectFiles(names.filter(name => name !== 'rust'))
} catch (error) {
  program.error(error.message)
}

const steps = new Steps()
const script = name => ['npm', 'run', '--silent', name]
const needsApache = file => /^(interop|long)\//.test(file)

async function testRust() {
  const test = script('test:rust').concat('--', '--no-fail-fast')
  const live = files.length === 0
  if (!(await steps.run('build the Rust tests', [...test, '--no-run'], { live, nice: 10 }))) return
  await steps.run('Rust tests', test.concat(options.name ?? []), { live, timeoutMs: TIMEOUT_MS })
}

async function buildTypeScript() {
  const built = [
    await steps.run('build dist', script('build:ts')),
    await steps.run('build the Node.js tests', script('build:test'))
  ]
  if (built.includes(false)) return false
  if (files.some(needsApache)) {
    const prepare = [process.execPath, 'build/__test__/interop/helpers/prepare-peer.js']
    if (!(await steps.run("fetch Apache's servers and SDKs", prepare))) files = files.filter(file => !needsApache(file))
  }
  return true
}

/** Starts the servers that the interop tests share, and adds their ports to `env`. */
async function shareApache(env) {
  const { SHARED_PORTS, sharedApache } = await import('../build/__test__/interop/helpers/shared-apache.js')
  try {
    const servers = await sharedApache()
    env[SHARED_PORTS] = servers.map(({ port }) => port).join(',')
    return servers
  } catch (error) {
    steps.fail("start Apache's servers", error.message)
    return []
  }
}

async function testNode() {
  const env = { ROCKETMQ_TEST_ADDON: placeTestAddon(), ...(options.late && { ROCKETMQ_TEST_LATE: '1' }) }
  const servers = files.filter(needsApache).length > 1 ? await shareApache(env) : []
  const node = [process.execPath, '--test-reporter=spec']
  if (options.name !== undefined) node.push(`--test-name-pattern=${options.name}`)
  await runFiles(files, options.jobs, file =>
    steps.run(file, [...node, `build/__test__/${file}.test.js`], { env, timeoutMs: TIMEOUT_MS, shorten: withoutTotals })
  )
  for (const server of servers) await server[Symbol.asyncDispose]()
}

// The addon comes first, so that the Node.js tests run while the Rust tests compile.
const builds =
  files.length === 0
    ? [false]
    : [steps.run('build the addon', script('build:debug'), { live: true }), buildTypeScript()]
const isBuilt = (await Promise.all(builds)).every(Boolean)
await Promise.all([isBuilt && testNode(), names.includes('rust') && testRust()])
process.exitCode = report(steps.results, files) ? 0 : 1
