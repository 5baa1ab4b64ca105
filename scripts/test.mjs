/** Builds what the chosen tests need, and runs them. It goes on after a failure, so that one run shows all of them. */
import { availableParallelism } from 'node:os'
import { dirname } from 'node:path'
import { checkPackages } from './build-tools.mjs'
import { BUILD_ADDON, LIST_ARTIFACTS, beforeAddon, placeAddon } from './local-addon.mjs'
import { report } from './test/report.mjs'
import { BUILD_RUST_TESTS, programsIn, testsIn } from './test/rust.mjs'
import { runFiles } from './test/schedule.mjs'
import { Steps } from './test/steps.mjs'
import { SUITE_NAMES, select } from './test/suites.mjs'

// This needs `npm install`, and a static import would fail before that is checked.
checkPackages()
const { InvalidArgumentError, program } = await import('commander')

/** A step that hangs fails by name instead of holding everything up. */
const TIMEOUT_MS = 45 * 60_000
/** For tests that reach no other machine. With further authorities, each of their many processes would first parse all that Node.js has. */
const OFFLINE = { NODE_EXTRA_CA_CERTS: undefined }

function count(text) {
  if (/^[1-9]\d{0,2}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a number from 1 to 999.')
}

program
  .name('npm test --')
  .argument('[tests...]', `${SUITE_NAMES}, or folders and files of __test__`, ['quick'])
  .option('--name <text>', 'only the tests whose names match')
  .option('--late', 'delay routes and background threads in the Node.js tests, to expose races')
  // Most files wait more than they compute.
  .option('--jobs <count>', 'the most files that run at once', count, Math.min(3 * availableParallelism(), 16))
  .option('--verbose', 'print the output of steps that pass too')
  .parse()
const options = program.opts()
let selection
try {
  selection = select(program.processedArgs[0])
} catch (error) {
  program.error(error.message)
}

const steps = new Steps({ isVerbose: options.verbose })
const script = name => ['npm', 'run', '--silent', name]
const needsApache = file => /^(interop|long)\//.test(file)
const needsRustPrograms = file => /^(simulation|interop|long)\//.test(file)

async function testRust() {
  const build = await steps.run('build the Rust tests', BUILD_RUST_TESTS, { nice: 10, hasDataOnStdout: true })
  if (!build.passed) return
  await runFiles(programsIn(build.data), options.jobs, async rustProgram => {
    const { name, executable, directory } = rustProgram
    const isChosen = test => selection.hasRustTest(name, test) && test.includes(options.name ?? '')
    const tests = testsIn(rustProgram).filter(isChosen)
    if (tests.length === 0) return
    await steps.run(name, [executable, '--exact', ...tests], { cwd: directory, timeoutMs: TIMEOUT_MS, isTest: true })
  })
}

async function buildAddon(files) {
  const [name, build] = files.some(needsRustPrograms)
    ? ["build the addon and the tests' programs", [...script('build:debug'), '--', LIST_ARTIFACTS]]
    : ['build the addon', BUILD_ADDON]
  const { passed, data } = await steps.run(name, build, { hasDataOnStdout: true })
  if (!passed) return false
  const { addon, library } = await placeAddon(data)
  process.env.ROCKETMQ_TEST_ADDON = addon
  // The programs that tests start are beside the library.
  process.env.ROCKETMQ_TEST_PROGRAMS = dirname(library)
  return true
}

async function buildTypeScript() {
  const builds = [
    await steps.run('build dist', script('build:ts')),
    await steps.run('build the Node.js tests', script('build:test'))
  ]
  return builds.every(({ passed }) => passed)
}

/** Runs a program of the interop helpers if a file needs Apache. Returns the files that can run. */
async function prepareApache(files, name, helper) {
  if (!files.some(needsApache)) return files
  const { passed } = await steps.run(name, [process.execPath, `build/__test__/interop/helpers/${helper}.js`])
  return passed ? files : files.filter(file => !needsApache(file))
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

async function testNode(files) {
  const env = options.late ? { ROCKETMQ_TEST_LATE: '1' } : {}
  const servers = files.filter(needsApache).length > 1 ? await shareApache(env) : []
  const node = [process.execPath, '--test-reporter=spec']
  if (options.name !== undefined) node.push(`--test-name-pattern=${options.name}`)
  steps.expectFiles(files)
  // Each file of the simulation runs several clusters, whose load shows only after a while. So they follow each other.
  const groups = new Map()
  for (const file of files) {
    const name = file.startsWith('simulation/') ? 'simulation' : file
    groups.set(name, [...(groups.get(name) ?? []), file])
  }
  await runFiles(groups.values(), options.jobs, async group => {
    for (const file of group) {
      const settings = { env: needsApache(file) ? env : { ...env, ...OFFLINE }, timeoutMs: TIMEOUT_MS, isTest: true }
      await steps.run(file, [...node, `build/__test__/${file}.test.js`], settings)
    }
  })
  for (const server of servers) await server[Symbol.asyncDispose]()
}

/** Returns the Node.js files that can run, once the addon and their code are built. */
async function prepareFiles(files) {
  if (files.length === 0) return []
  const fetchApache = () => prepareApache(files, "fetch Apache's servers and SDKs", 'prepare-peer')
  const compiled = buildTypeScript().then(passed => (passed ? fetchApache() : []))
  const [hasAddon, runnable] = await Promise.all([buildAddon(files), compiled])
  // This starts Apache's servers, and the helpers for that load the addon.
  return hasAddon ? prepareApache(runnable, "archive Apache's classes", 'class-archive') : []
}

beforeAddon()
if (selection.duration !== undefined) console.log(`The tests themselves take ${selection.duration} on two cores.`)
// The addon comes first, so that the Node.js tests run while the Rust tests compile.
const files = await prepareFiles(selection.files)
await Promise.all([files.length > 0 && testNode(files), selection.hasRust && testRust()])
process.exitCode = report(steps.results) ? 0 : 1
if (selection.leftOut !== undefined) console.log(`\n${selection.leftOut}`)
