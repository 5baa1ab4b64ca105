/** The tools that build for other platforms. Zig is installed into .cache/. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'

const ZIG = ['cargo-zigbuild==0.24.0', 'ziglang==0.15.2']

export const run = (command, args, options) => execFileSync(command, args, { stdio: 'inherit', ...options })
export const output = (command, args, options) =>
  execFileSync(command, args, { encoding: 'utf8', maxBuffer: 2 ** 26, ...options }).trim()

/** Fails with `remedy` unless `command` is installed. */
export function need(command, remedy) {
  if (spawnSync(command, ['--version']).error) throw new Error(`${command} is needed: ${remedy}`)
}

/** The directory .cache/NAME, which `fill` creates once. One that was interrupted is made again. */
export function cached(name, fill) {
  const directory = resolve('.cache', name)
  const complete = join(directory, '.complete')
  if (!existsSync(complete)) {
    console.log(`installing ${name} into .cache/`)
    rmSync(directory, { recursive: true, force: true })
    mkdirSync('.cache', { recursive: true })
    fill(directory)
    mkdirSync(complete)
  }
  return directory
}

/** Installs packages of conda-forge into `directory`. */
export const conda = (directory, ...args) =>
  run('micromamba', ['create', '--quiet', '--yes', '--prefix', directory, '--channel', 'conda-forge', ...args])

/** The directory with `cargo-zigbuild`, and the path of `zig`. Needs Python 3 with venv. */
export function zigTools() {
  const directory = cached('zigbuild', venv => {
    run('python3', ['-m', 'venv', venv])
    run(join(venv, 'bin', 'pip'), ['install', '--quiet', ...ZIG])
  })
  const bin = join(directory, 'bin')
  return { bin, zig: join(output(join(bin, 'python'), ['-c', 'import ziglang; print(ziglang.__path__[0])']), 'zig') }
}

/** Fails unless Rust has the standard library for `target`. */
export function needTarget(target) {
  if (existsSync(output('rustc', ['--print', 'target-libdir', '--target', target]))) return
  throw new Error(`Rust has no standard library for ${target}: run "rustup target add ${target}"`)
}
