/** The Rust tests: cargo builds their programs, and each runs as a step of its own. */
import { execFileSync } from 'node:child_process'
import { basename, dirname } from 'node:path'
import { LIST_ARTIFACTS, artifactsIn } from '../local-addon.mjs'

/** Without `--workspace` cargo would resolve other features, and compile the dependencies again. */
export const BUILD_RUST_TESTS = ['cargo', 'test', '--workspace', '--tests', '--no-run', LIST_ARTIFACTS]

/** The test programs that the output of that build names. */
export function programsIn(output) {
  return artifactsIn(output)
    .filter(({ executable, profile }) => executable && profile.test)
    .map(({ executable, manifest_path, target }) => {
      const directory = dirname(manifest_path)
      const part = target.kind.includes('test') ? `tests/${target.name}` : 'src'
      return { name: `crates/${basename(directory)}/${part}`, executable, directory }
    })
    .toSorted((a, b) => a.name.localeCompare(b.name))
}

/** The names of a program's tests. */
export function testsIn({ executable, directory }) {
  const list = execFileSync(executable, ['--list'], { cwd: directory, encoding: 'utf8' })
  return [...list.matchAll(/^(.*): test$/gm)].map(([, name]) => name)
}
