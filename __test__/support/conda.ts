import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { tryLock } from '../../ts/native.js'
import { repositoryRoot } from './repository.js'
import { until } from './until.js'

/** The path of a program from a package of conda-forge, which micromamba installs into `.cache/` on first use. */
export async function condaProgram(name: string, version: string, program = name): Promise<string> {
  const prefix = join(repositoryRoot(), '.cache', name)
  const records = join(prefix, 'conda-meta')
  // A package gets its record after its files, so an installation that was interrupted is made again.
  const isInstalled = (): boolean =>
    existsSync(records) && readdirSync(records).some(record => record.startsWith(`${name}-${version}`))
  if (isInstalled()) return join(prefix, 'bin', program)

  mkdirSync(dirname(prefix), { recursive: true })
  const lock = await until(`no other process installs ${name}`, () => tryLock(`${prefix}.lock`), { timeoutMs: 600_000 })
  try {
    if (!isInstalled()) {
      rmSync(prefix, { recursive: true, force: true })
      const create = ['create', '-q', '-y', '--prefix', prefix, '--channel', 'conda-forge', `${name}=${version}`]
      await promisify(execFile)('micromamba', create)
    }
  } finally {
    lock.release()
  }
  return join(prefix, 'bin', program)
}
