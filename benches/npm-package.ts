import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { repositoryRoot } from '../__test__/interop/helpers/repository.js'

/** The directory of a package that only a benchmark needs; npm installs it there on first use. */
export async function npmPackage(name: string, version: string): Promise<string> {
  const directory = join(repositoryRoot, '.cache', `${name}-${version}`)
  const installed = join(directory, 'node_modules', name)
  if (existsSync(installed)) return installed
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, 'package.json'), '{ "private": true }\n')
  const install = ['install', '--no-audit', '--no-fund', `${name}@${version}`]
  await promisify(execFile)('npm', install, { cwd: directory, shell: process.platform === 'win32' })
  return installed
}
