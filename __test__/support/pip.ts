import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { repositoryRoot } from './repository.js'

/** The PYTHONPATH of a package such as `name==1.0`, which pip installs into `.cache/` on first use. */
export async function pipPackage(requirement: string): Promise<string> {
  const directory = join(repositoryRoot(), '.cache', requirement.replace('==', '-'))
  if (existsSync(directory)) return directory
  const partial = `${directory}.partial-${process.pid}`
  mkdirSync(partial, { recursive: true })
  console.error(`Installing ${requirement} with pip, once, into ${directory}`)
  try {
    await promisify(execFile)('python3', ['-m', 'pip', 'install', '--quiet', '--target', partial, requirement])
    if (!existsSync(directory)) renameSync(partial, directory)
  } finally {
    rmSync(partial, { recursive: true, force: true })
  }
  return directory
}
