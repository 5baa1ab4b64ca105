/**
 * Builds the release addon into npm/addons: `node scripts/release-addon.mjs [TARGET]`. TARGET is one of `napi.targets`
 * in package.json, by default this machine's. Zig links the Linux targets: they run with glibc 2.17, and one machine
 * builds all four. Zig is installed from PyPI into .cache/, which needs Python 3 with venv.
 */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'

const TOOLS = ['cargo-zigbuild==0.24.0', 'ziglang==0.15.2']

const run = (command, ...args) => execFileSync(command, args, { stdio: 'inherit' })

function bringZig() {
  const directory = resolve('.cache', 'zigbuild')
  const bin = resolve(directory, 'bin')
  if (!existsSync(resolve(bin, 'cargo-zigbuild'))) {
    run('python3', '-m', 'venv', directory)
    run(resolve(bin, 'pip'), 'install', '--quiet', ...TOOLS)
  }
  process.env.PATH = bin + delimiter + process.env.PATH
}

const target = process.argv[2] ?? /^host: (.+)$/m.exec(execFileSync('rustc', ['-vV'], { encoding: 'utf8' }))[1]
const options = ['--platform', '--release', '--no-js', '--manifest-path', 'crates/node/Cargo.toml']
if (process.platform === 'linux') {
  bringZig()
  const versioned = target.endsWith('-gnu') ? `${target}.2.17` : target
  // A separate target directory, or cargo would rebuild everything whenever the linker changes.
  options.push('--cross-compile', '--target', versioned, '--target-dir', 'target/zig')
} else options.push('--target', target)
run(process.execPath, 'node_modules/@napi-rs/cli/dist/cli.js', 'build', ...options, '--output-dir', 'npm/addons')
