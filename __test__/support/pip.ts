import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { repositoryRoot } from './repository.js'

const python = (...words: string[]) => promisify(execFile)('python3', words)

/** The PYTHONPATH of a package such as `name==1.0`, which pip installs into `.cache/` on first use. */
export async function pipPackage(requirement: string): Promise<string> {
  // Compiled modules, such as gRPC's, load only in the Python for which they were installed.
  const { stdout: interpreter } = await python('-c', 'import sys; print(sys.implementation.cache_tag)')
  const directory = join(repositoryRoot(), '.cache', `${requirement.replace('==', '-')}-${interpreter.trim()}`)
  if (existsSync(directory)) return directory
  const partial = `${directory}.partial-${process.pid}`
  mkdirSync(partial, { recursive: true })
  console.error(`Installing ${requirement} with pip, once, into ${directory}`)
  try {
    await python('-m', 'pip', 'install', '--quiet', '--target', partial, requirement)
    if (!existsSync(directory)) renameSync(partial, directory)
  } finally {
    rmSync(partial, { recursive: true, force: true })
  }
  return directory
}
