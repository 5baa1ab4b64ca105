/** The version that the working tree is compared with. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { repositoryRoot } from '../../../__test__/support/repository.js'
import { progress } from '../../runner/progress.js'

/** A checkout with its `dist/` and its optimized addon. */
export interface Checkout {
  readonly title: string
  readonly root: string
}

function commitOf(ref: string): string {
  const words = ['rev-parse', '--verify', '--quiet', '--short=12', '--end-of-options', `${ref}^{commit}`]
  const { status, stdout } = spawnSync('git', words, { cwd: repositoryRoot(), encoding: 'utf8' })
  if (status !== 0) throw new Error(`--commit must be a commit or the directory of a built checkout, not ${ref}`)
  return stdout.trim()
}

/** Builds a commit into .cache on first use. A build that was interrupted goes on with what Cargo has compiled. */
function build(commit: string): string {
  const root = join(repositoryRoot(), '.cache', `commit-${commit}`)
  const done = join(root, '.built')
  if (existsSync(done)) return root
  progress(`building ${commit}, once, into ${root}`)
  mkdirSync(root, { recursive: true })
  const archive = join(root, 'sources.tar')
  const target = join(root, 'target')
  // With a shared target directory, the next build of the working tree would start anew.
  const env = { ...process.env, CARGO_TARGET_DIR: target }
  // Standard output is for the tables.
  const run = (cwd: string, command: string, ...words: string[]): unknown =>
    execFileSync(command, words, { cwd, env, stdio: ['ignore', process.stderr, process.stderr] })
  run(repositoryRoot(), 'git', 'archive', '--output', archive, commit)
  run(root, 'tar', '-xf', archive)
  run(root, 'npm', 'ci')
  run(root, 'npm', 'run', 'build')
  for (const path of [archive, target]) rmSync(path, { recursive: true, force: true })
  writeFileSync(done, '')
  return root
}

/** Without an addon in its root, a checkout would load that of its tests, and make the working tree look fast. */
function checkBuilt(root: string): string {
  const hasAddon = readdirSync(root).some(name => name.endsWith('.node'))
  if (hasAddon && existsSync(join(root, 'dist', 'index.js'))) return root
  throw new Error(`${root} lacks dist/ or the fully optimized addon: run npm run build there`)
}

/** @param given a commit, or the directory of a checkout */
export function checkoutOf(given: string): Checkout {
  if (existsSync(join(given, 'package.json'))) {
    const root = checkBuilt(resolve(given))
    return { title: basename(root), root }
  }
  const commit = commitOf(given)
  return { title: commit, root: checkBuilt(build(commit)) }
}
