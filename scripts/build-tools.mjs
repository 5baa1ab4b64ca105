/** What each command does before it compiles: it checks for the tools, and says how long the build will take. */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'

const C_COMPILER_REMEDY =
  process.platform === 'darwin' ? 'run xcode-select --install' : 'install gcc or clang, on Debian as build-essential'

function fail(text) {
  console.error(`rocketmq-native is built from source here and needs ${text}`)
  process.exit(1)
}

/** A tool's version output, or nothing if it does not run. */
function version(program, ...words) {
  const { status, stdout } = spawnSync(program, [...words, '--version'], { encoding: 'utf8' })
  return status === 0 ? stdout : undefined
}

function checkRust() {
  const wanted = /^rust-version = "(.+)"/m.exec(readFileSync('Cargo.toml', 'utf8'))[1]
  const need = `Rust ${wanted} or later (https://rustup.rs)`
  const found = /^cargo (\S+)/.exec(version('cargo') ?? '')?.[1]
  if (found === undefined) fail(`${need}: cargo does not run`)
  if (found.localeCompare(wanted, 'en', { numeric: true }) < 0) fail(`${need}: cargo is ${found}`)
}

function checkCCompiler() {
  // Visual Studio's compiler is not on the PATH. Cargo finds it by itself, and says what to install.
  if (process.platform === 'win32') return
  const command = process.env.CC?.trim() || 'cc'
  if (version(...command.split(/\s+/)) === undefined)
    fail(`a C compiler: ${command} does not run; ${C_COMPILER_REMEDY}`)
}

/** Ends the process with a remedy if `npm install` has not run. */
export function checkPackages() {
  if (!existsSync('node_modules/@napi-rs/cli')) fail(`its development packages: run npm install in ${process.cwd()}`)
}

/**
 * Ends the process with a remedy if a tool is missing, and otherwise announces the build.
 * `minutes` is the time of a first build on two cores.
 */
export function beforeBuild({ what, minutes, isRebuild }) {
  checkPackages()
  checkRust()
  checkCCompiler()
  if (isRebuild) console.log(`Building ${what}. Only what has changed is compiled.`)
  else console.log(`Building ${what}.\nThe first build takes ${minutes} minutes on two cores, and less on more.`)
}
