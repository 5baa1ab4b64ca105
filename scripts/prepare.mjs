/**
 * Builds the addon and dist/ if they are missing, when npm packs a git repository (`prepare`) or a clone (`prepack`).
 * Nothing is built for `npm install` or `npm ci` in a clone, where the developer runs `npm run build`.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, readdirSync, realpathSync } from 'node:fs'

const windows = process.platform === 'win32'

function fail(text) {
  console.error(`rocketmq-native is built from source here and needs ${text}`)
  process.exit(1)
}

/** A tool's version output, or nothing if it does not run. */
function version(tool) {
  const { status, stdout } = spawnSync(tool, ['--version'], { encoding: 'utf8' })
  return status === 0 ? stdout : undefined
}

function needBuildTools() {
  if (!existsSync('node_modules/@napi-rs/cli')) fail(`its development packages: run npm install in ${process.cwd()}`)
  const wanted = /^rust-version = "(.+)"/m.exec(readFileSync('Cargo.toml', 'utf8'))[1]
  const found = /^cargo (\S+)/.exec(version('cargo') ?? '')?.[1]
  const old = found?.localeCompare(wanted, 'en', { numeric: true }) < 0
  if (found === undefined || old) {
    fail(`Rust ${wanted} or later (https://rustup.rs): ${old ? `cargo is ${found}` : 'cargo does not run'}`)
  }
  if (!windows && version('cc') === undefined) fail('a C compiler: cc does not run')
}

function run(script) {
  const { status } = spawnSync('npm', ['run', script], { stdio: 'inherit', shell: windows })
  if (status !== 0) process.exit(status ?? 1)
}

/** Whether npm is running for the project in this directory, not for one that depends on it. */
function isProject() {
  const project = process.env.npm_config_local_prefix ?? process.env.INIT_CWD
  return project !== undefined && realpathSync(project) === realpathSync('.')
}

if (process.env.npm_lifecycle_event !== 'prepare' || !isProject()) {
  const missing = []
  if (!readdirSync('.').some(name => name.endsWith('.node'))) missing.push('build:native')
  if (!existsSync('dist/index.js')) missing.push('build:ts')
  if (missing.length > 0) needBuildTools()
  for (const script of missing) run(script)
}
