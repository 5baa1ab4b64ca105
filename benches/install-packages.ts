import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { repositoryRoot } from '../__test__/support/repository.js'

/** Installs `name@version` and its peers into .cache on first use, and returns the package's directory. */
export async function installPackages(
  [main, ...peers]: [string, ...string[]],
  env: NodeJS.ProcessEnv = {}
): Promise<string> {
  const at = main.lastIndexOf('@') // a scoped name begins with another
  const [name, version] = [main.slice(0, at), main.slice(at + 1)]
  const directory = join(repositoryRoot(), '.cache', `${name.replace('@', '').replace('/', '-')}-${version}`)
  const installed = join(directory, 'node_modules', name)
  if (existsSync(installed)) return installed
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, 'package.json'), '{ "private": true }\n')
  const install = ['install', '--no-audit', '--no-fund', main, ...peers]
  await promisify(execFile)('npm', install, {
    cwd: directory,
    env: { ...process.env, ...env },
    shell: process.platform === 'win32'
  })
  return installed
}
