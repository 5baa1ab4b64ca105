/**
 * Tests the tarballs of `npm run packages -- --all` on Linux x64: `npm run test:platforms [-- CHECK...] [--files NAME,...]`.
 * The output of each check is in build/platforms/.
 */
import assert from 'node:assert/strict'
import { copyFileSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parseArgs } from 'node:util'
import { root } from '../install/project.mjs'
import { install } from './installation.mjs'
import { inspect } from './macos.mjs'
import { node, runTests } from './processes.mjs'
import { glibcOnArm, musl, oldNode, windows } from './runtimes.mjs'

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
  'first-run',
  'job-queue-example',
  'option-types',
  'other-realm',
  'package',
  'token-stream'
])
const INTEGRATION = readdirSync(join(root, 'build/__test__/integration'), { recursive: true })
  .flatMap(file => /^(.*)\.test\.js$/.exec(file)?.[1] ?? [])
  .filter(name => !NEED_TOOLS.has(basename(name)))
/** Wine passes each call of a socket through one process, so that dozens of slow links at once miss their timeouts. */
const TOO_MANY_LINKS = new Set(['network/link-sends-matrix', 'network/receiving-long'])
/** Wine cannot make junctions. */
const NEEDS_JUNCTIONS = 'package/compiler-messages'
const UNDER_WINE = INTEGRATION.filter(name => !TOO_MANY_LINKS.has(name) && name !== NEEDS_JUNCTIONS)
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

/** A check that gets the installed packages and a runtime for each platform, and removes them afterwards. */
const withInstalled = (runtimes, check) => async logs => {
  const systems = []
  try {
    for (const [platform, runtime] of Object.entries(runtimes))
      systems.push({ runtime: runtime?.(), ...(await install(platform)) })
    return await check(systems, logs)
  } finally {
    for (const { runtime, project } of systems) {
      runtime?.stop?.()
      project.remove()
    }
  }
}

/** Runs visit.cjs on the directory `data`. */
async function visit({ runtime, project }, data, number, logs) {
  copyFileSync(join(root, '__test__/platforms/visit.cjs'), join(project.directory, 'visit.cjs'))
  const { text } = await node(runtime, ['visit.cjs', data, number], project.directory, join(logs, 'visit.log'))
  assert.ok(text.endsWith('visited\n'), `visit ${number} by ${runtime.command[0]} failed`)
}

async function command({ runtime, directory }, words, logs) {
  const { status } = await node(runtime, ['dist/cli/main.js', ...words], directory, join(logs, 'command.log'))
  assert.equal(status, 0, `the command ${words.join(' ')} failed`)
}

/** The files that `--files` names, and those of the usual ones that lie in the directories that it names. */
function chosenFiles(usual) {
  if (values.files === undefined) return usual
  return values.files.split(',').flatMap(given => {
    const inDirectory = usual.filter(name => name.startsWith(`${given}/`))
    const found = INTEGRATION.includes(given) ? [given] : inDirectory
    assert.ok(
      found.length > 0,
      `${given} is no file of the integration tests, and no directory of those that this check runs`
    )
    return found
  })
}

const tests = (platform, runtimeOf, names) =>
  withInstalled({ [platform]: runtimeOf }, async ([system], logs) => {
    const data = join(system.project.directory, 'data')
    await visit(system, data, 0, logs)
    await command(system, ['store', 'verify', data], logs)
    const { tests: all, pass, skipped, failed } = await runTests(system, chosenFiles(names), logs)
    const counts = `${pass} of ${all} tests passed, ${skipped} skipped`
    assert.ok(failed.length === 0, `${counts}; repeat the rest with --files ${failed.join(',')}`)
    return counts
  })

const macos = cpu =>
  withInstalled({ [`darwin-${cpu}`]: undefined }, ([{ addon }]) => {
    inspect(addon, cpu)
    return 'architecture, imports and exports are right; not run'
  })

const movedDirectory = withInstalled(
  { 'linux-x64-gnu': THIS_NODE, 'win32-x64-msvc': windows },
  async (systems, logs) => {
    for (const first of [0, 1]) {
      const data = join(systems[first].project.directory, 'data')
      for (const number of [0, 1, 2, 3]) {
        // Windows cannot hold the names that Linux gave to these directories, so the copy is without them.
        if (first === 0 && number === 1) rmSync(join(data, 'consumequeue'), { recursive: true })
        await visit(systems[(first + number) % 2], data, number, logs)
      }
    }
    return 'between Linux and Windows, both ways, after a stop and after a kill'
  }
)

const CHECKS = {
  'win32-x64-msvc': tests('win32-x64-msvc', windows, UNDER_WINE),
  'moved-directory': movedDirectory,
  'linux-x64-musl': tests('linux-x64-musl', () => musl('x64'), INTEGRATION),
  'linux-arm64-gnu': tests('linux-arm64-gnu', glibcOnArm, EMULATED),
  'linux-arm64-musl': tests('linux-arm64-musl', () => musl('arm64'), EMULATED),
  'darwin-x64': macos('x64'),
  'darwin-arm64': macos('arm64'),
  'node-oldest': tests('linux-x64-gnu', () => oldNode(OLDEST_NODE), INTEGRATION)
}

const chosen = positionals.length > 0 ? positionals : Object.keys(CHECKS)
for (const name of chosen) assert.ok(name in CHECKS, `${name} is none of ${Object.keys(CHECKS).join(', ')}`)
for (const [index, name] of chosen.entries()) {
  const [logs, start] = [join(LOGS, name), Date.now()]
  console.log(`${name} (${index + 1} of ${chosen.length}), output in build/platforms/${name}/`)
  const outcome = await CHECKS[name](logs).catch(error => {
    process.exitCode = 1
    return `FAILED: ${error.message}`
  })
  console.log(`  ${outcome} (${Math.round((Date.now() - start) / 1000)} s)`)
}
