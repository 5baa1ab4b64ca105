/** The tarballs of packages/, installed for another platform with no Rust on the path. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { addonPackage } from '../../scripts/package-names.mjs'
import { Project, manifest, packedDependencies, pathWithoutRust, root, tarballOf } from '../install/project.mjs'

/** What the tests read from the repository. */
const READ_BY_TESTS = ['__test__', 'crates', 'node_modules', 'ts']

/**
 * Installs for `platform`, such as `linux-arm64-musl`, and puts the compiled tests into the package, so that they run its
 * files. Returns the project, the directory of the package, and the path of the addon.
 */
export async function install(platform) {
  assert.ok(existsSync(tarballOf(platform)), `no package for ${platform}: run npm run packages -- --all`)
  const [os, cpu, abi] = platform.split('-')
  const project = new Project(packedDependencies())
  const options = ['--omit=dev', `--os=${os}`, `--cpu=${cpu}`, `--libc=${abi === 'musl' ? 'musl' : 'glibc'}`]
  await project.install({ PATH: pathWithoutRust }, options)
  const modules = join(project.directory, 'node_modules')
  const addons = project.installedAddons()
  assert.deepEqual(addons, [addonPackage(manifest, platform)])

  const directory = join(modules, manifest.name)
  cpSync(join(root, 'build/__test__'), join(directory, 'build/__test__'), { recursive: true })
  // The tests import modules through the files of build/ts, whose bundles are replaced by those of the package.
  cpSync(join(root, 'build/ts'), join(directory, 'build/ts'), { recursive: true })
  cpSync(join(directory, 'dist'), join(directory, 'build/ts'), { recursive: true })
  for (const name of READ_BY_TESTS) symlinkSync(join(root, name), join(directory, name))
  return { project, directory, addon: join(modules, addons[0], `${manifest.name}.${platform}.node`) }
}
