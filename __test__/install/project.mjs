/** An empty folder in which somebody starts a project, and the example of the README as programs in it. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { addonPackage, platformOf, tarballName } from '../../scripts/package-names.mjs'

const execute = promisify(execFile)
const windows = process.platform === 'win32'

/** The root directory of this repository. */
export const root = fileURLToPath(new URL('../..', import.meta.url))
/** Its package.json. */
export const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** The platforms that have an addon, such as `linux-x64-gnu`. */
export const platforms = manifest.napi.targets.map(platformOf)

const tarball = name => join(root, 'packages', tarballName(name, manifest.version))

/** The tarball of the main package in packages/. */
export const mainTarball = tarball(manifest.name)

/** The tarball of a platform. */
export const tarballOf = platform => tarball(addonPackage(manifest, platform))

/** The dependencies of a project that installs the tarballs. Of the addons, npm takes the one for its platform. */
export function packedDependencies() {
  const packed = platforms.filter(platform => existsSync(tarballOf(platform)))
  const addons = packed.map(platform => [addonPackage(manifest, platform), `file:${tarballOf(platform)}`])
  return { dependencies: { [manifest.name]: `file:${mainTarball}` }, optionalDependencies: Object.fromEntries(addons) }
}

/** PATH without the directories that have Rust. */
export const pathWithoutRust = process.env.PATH.split(delimiter)
  .filter(directory => !existsSync(join(directory, windows ? 'cargo.exe' : 'cargo')))
  .join(delimiter)

/** Strict, and without `skipLibCheck`: our declarations are checked too. */
const TSCONFIG = {
  compilerOptions: { strict: true, module: 'NodeNext', target: 'ES2022' },
  include: ['*.mts', '*.cts']
}

export class Project {
  directory = mkdtempSync(join(tmpdir(), 'rocketmq-native-project-'))

  /** @param dependencies what its package.json has beside its name, such as `{ dependencies: { 'rocketmq-native': 'file:...' } }` */
  constructor(dependencies) {
    const example = /<!-- example -->\s*```ts\n(.*?)```/s.exec(readFileSync(join(root, 'README.md'), 'utf8'))[1]
    const [imports] = /^(import .*\n)+/.exec(example)
    const body = example.slice(imports.length)
    this.write('module.mts', example)
    this.write('common.cts', `${imports}async function main(): Promise<void> {${body}}\nvoid main()\n`)
    this.write('tsconfig.json', JSON.stringify(TSCONFIG))
    const devDependencies = { typescript: manifest.devDependencies.typescript }
    this.write('package.json', JSON.stringify({ name: 'project', private: true, ...dependencies, devDependencies }))
  }

  write(name, text) {
    writeFileSync(join(this.directory, name), text)
  }

  /** Runs a command in it and gives what it printed; fails with all that it said when the command fails. */
  async run(command, commandArguments, env = {}) {
    const options = {
      cwd: this.directory,
      env: { ...process.env, ...env },
      shell: windows && command !== process.execPath
    }
    const { stdout } = await execute(command, commandArguments, { ...options, maxBuffer: 2 ** 26 })
    return stdout
  }

  node(...commandArguments) {
    return this.run(process.execPath, commandArguments)
  }

  install(env, options = []) {
    return this.run('npm', ['install', '--no-audit', '--no-fund', ...options], env)
  }

  /** The names of the addons' packages that npm has installed. */
  installedAddons() {
    const addons = platforms.map(platform => addonPackage(manifest, platform))
    return addons.filter(addon => existsSync(join(this.directory, 'node_modules', addon)))
  }

  /** Compiles the example and runs it, as ES module and as CommonJS. */
  async runExample() {
    await this.node('node_modules/typescript/bin/tsc')
    for (const program of ['module.mjs', 'common.cjs']) {
      assert.equal(await this.node(program), 'received { id: 1 }\n')
    }
  }

  remove() {
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 })
  }
}
