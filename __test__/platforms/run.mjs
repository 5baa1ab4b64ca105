/**
 * Tests the tarballs of `npm run packages -- --all` on Linux x64: `npm run test:platforms [-- CHECK...] [--files NAME,...]`.
 * The output of each check is in build/platforms/.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { closeSync, copyFileSync, mkdirSync, openSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parseArgs } from 'node:util'
import { pathWithoutRust, root } from '../install/project.mjs'
import { install } from './installation.mjs'
import { inspect } from './macos.mjs'
import { glibcOnArm, musl, nodeVersion, oldNode, windows } from './runtimes.mjs'

const LOGS = join(root, 'build/platforms')
const OLDEST_NODE = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).engines.node.replace('>=', '')
const THIS_NODE = () => ({ command: [process.execPath] })

/** These run programs that npm or apt installed for this machine alone: compilers, bundlers, Chromium, promtool. */
const NEED_TOOLS = new Set([
  'alert-rules',
  'bundlers',
  'console-page',
  'documented-programs',
  'examples',
  'option-types',
  'other-realm',
  'package'
])
const INTEGRATION = readdirSync(join(root, 'build/__test__/integration'), { recursive: true })
  .flatMap(file => /^(.*)\.test\.js$/.exec(file)?.[1] ?? [])
  .filter(name => !NEED_TOOLS.has(basename(name)))
/** Emulation is ten times slower, so ARM gets one file for each native part: sockets, store, TLS, gRPC, elections. */
const EMULATED = [
  'producer/produce-consume',
  'producer/timers',
  'store/message-store',
  'security/secured-remoting',
  'grpc/grpc',
  'cluster/failover'
]

const { values, positionals } = parseArgs({ options: { files: { type: 'string' } }, allowPositionals: true })

/** Runs Node.js and returns its exit code and output. That goes to a file, because Wine cannot write to a pipe of Linux. */
function node({ command: [program, ...words], env }, args, cwd, log) {
  const file = openSync(log, 'w')
  const options = { cwd, env: { ...process.env, PATH: pathWithoutRust, ...env }, stdio: ['ignore', file, file] }
  const { status } = spawnSync(program, [...words, ...args], options)
  closeSync(file)
  return { status, text: readFileSync(log, 'utf8') }
}

/** A check that gets the installed packages and a runtime for each platform, and removes them afterwards. */
const withInstalled = (runtimes, check) => async log => {
  const systems = []
  try {
    for (const [platform, runtime] of Object.entries(runtimes))
      systems.push({ runtime: runtime?.(), ...(await install(platform)) })
    return check(systems, log)
  } finally {
    for (const { runtime, project } of systems) {
      runtime?.stop?.()
      project.remove()
    }
  }
}

/** Runs visit.cjs on the directory `data`. */
function visit({ runtime, project }, data, number, log) {
  copyFileSync(join(root, '__test__/platforms/visit.cjs'), join(project.directory, 'visit.cjs'))
  const { text } = node(runtime, ['visit.cjs', data, number], project.directory, log)
  assert.ok(text.endsWith('visited\n'), `visit ${number} by ${runtime.command[0]} failed`)
}

const tests = (platform, runtimeOf, names) =>
  withInstalled({ [platform]: runtimeOf }, ([system], log) => {
    const { runtime, project, directory } = system
    const data = join(project.directory, 'data')
    visit(system, data, 0, log)
    assert.equal(node(runtime, ['dist/cli/main.js', 'store', 'verify', data], directory, log).status, 0, 'store verify')
    const files = (values.files?.split(',') ?? names).map(name => `build/__test__/integration/${name}.test.js`)
    const options = ['--test', '--test-reporter=spec', '--test-concurrency=2', `--test-timeout=${10 * 60_000}`]
    const { status, text } = node(runtime, [...options, ...files], directory, log)
    const count = what => new RegExp(`^ℹ ${what} (\\d+)`, 'm').exec(text)?.[1]
    const counts = `${count('pass')} of ${count('tests')} tests passed, ${count('skipped')} skipped`
    assert.equal(status, 0, counts)
    return counts
  })

const macos = cpu =>
  withInstalled({ [`darwin-${cpu}`]: undefined }, ([{ addon }]) => {
    inspect(addon, cpu)
    return 'architecture, imports and exports are right; not run'
  })

const movedDirectory = withInstalled({ 'linux-x64-gnu': THIS_NODE, 'win32-x64-msvc': windows }, (systems, log) => {
  for (const first of [0, 1]) {
    const data = join(systems[first].project.directory, 'data')
    for (const number of [0, 1, 2, 3]) {
      // Windows cannot hold the names that Linux gave to these directories, so the copy is without them.
      if (first === 0 && number === 1) rmSync(join(data, 'consumequeue'), { recursive: true })
      visit(systems[(first + number) % 2], data, number, log)
    }
  }
  return 'between Linux and Windows, both ways, after a stop and after a kill'
})

/** The test runner of this version lacks too much, so it gets a program and commands. */
const oldestNode = withInstalled({ 'linux-x64-gnu': () => oldNode(OLDEST_NODE) }, ([system], log) => {
  const { runtime, project, directory } = system
  const data = join(project.directory, 'data')
  for (const number of [0, 1, 2]) visit(system, data, number, log)
  for (const words of [
    ['store', 'verify', data],
    ['store', 'stats', data],
    ['demo', '--messages=1000']
  ])
    assert.equal(node(runtime, ['dist/cli/main.js', ...words], directory, log).status, 0, words.join(' '))
  return `the library and commands on Node.js ${OLDEST_NODE}`
})

const CHECKS = {
  'win32-x64-msvc': tests('win32-x64-msvc', windows, INTEGRATION),
  'moved-directory': movedDirectory,
  'linux-x64-musl': tests('linux-x64-musl', () => musl('x64'), INTEGRATION),
  'linux-arm64-gnu': tests('linux-arm64-gnu', glibcOnArm, EMULATED),
  'linux-arm64-musl': tests('linux-arm64-musl', () => musl('arm64'), EMULATED),
  'darwin-x64': macos('x64'),
  'darwin-arm64': macos('arm64'),
  'node-oldest': oldestNode,
  'node-22': tests('linux-x64-gnu', () => nodeVersion(22), INTEGRATION),
  'node-24': tests('linux-x64-gnu', () => nodeVersion(24), INTEGRATION)
}

const chosen = positionals.length > 0 ? positionals : Object.keys(CHECKS)
for (const name of chosen) assert.ok(name in CHECKS, `${name} is none of ${Object.keys(CHECKS).join(', ')}`)
mkdirSync(LOGS, { recursive: true })
for (const [index, name] of chosen.entries()) {
  const [log, start] = [join(LOGS, `${name}.log`), Date.now()]
  rmSync(log, { force: true })
  console.log(`${name} (${index + 1} of ${chosen.length}), output in build/platforms/${name}.log`)
  const outcome = await CHECKS[name](log).catch(error => {
    process.exitCode = 1
    return `FAILED: ${error.message}`
  })
  console.log(`  ${outcome} (${Math.round((Date.now() - start) / 1000)} s)`)
}
