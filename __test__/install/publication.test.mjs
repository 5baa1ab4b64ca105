/**
 * A rehearsal of the first publication: scripts/publish.mjs sends what scripts/pack.mjs has packed to a registry on
 * loopback. A platform whose addon was not built gets its real manifest with no binary. Each test continues the last.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { addonPackage } from '../../scripts/package-names.mjs'
import { Project, mainTarball, manifest, pathWithoutRust, platforms, root } from './project.mjs'
import { Registry } from './registry.mjs'

const { name, version } = manifest
const PNPM = '12.31.0'
const WINDOWS = 'win32-x64-msvc'

function assertLocksAllAddons(project, lockFile) {
  const locked = readFileSync(join(project.directory, lockFile), 'utf8')
  for (const platform of platforms) {
    const addon = addonPackage(manifest, platform)
    assert.match(locked, new RegExp(`node_modules/${addon}": \\{\\s+"version"|${addon}@${version}`))
  }
}

describe('the first publication', { skip: process.platform === 'win32' }, () => {
  const registry = new Registry()
  const checkout = mkdtempSync(join(tmpdir(), 'rocketmq-native-release-'))

  const run = (command, words, env) =>
    promisify(execFile)(command, words, { cwd: checkout, env: { ...registry.publisherEnvironment, ...env } })

  function publish(env, ...options) {
    const words = [join(root, 'scripts/publish.mjs'), `--registry=${registry.url}`, ...options]
    return run(process.execPath, words, { PUBLISH_WAIT_MINUTES: '2', ...env })
  }

  /** Packs a copy, because the package of a local build is private, and has to stay so. */
  async function packAddon(platform, { isPrivate = false } = {}) {
    const directory = join(checkout, platform)
    cpSync(join(root, 'npm', platform), directory, { recursive: true })
    const file = join(directory, 'package.json')
    const addonManifest = JSON.parse(readFileSync(file, 'utf8'))
    assert.equal(addonManifest.publishConfig, undefined, 'publishConfig could name another registry')
    writeFileSync(file, JSON.stringify({ ...addonManifest, private: isPrivate }))
    await run('npm', ['pack', directory, '--pack-destination', 'packages'])
  }

  async function installByName(t, program, cacheOptions) {
    const project = new Project()
    t.after(() => project.remove())
    await project.run(program, ['add', name, `--registry=${registry.url}`, ...cacheOptions], { PATH: pathWithoutRust })
    await project.runExample()
    assert.equal(await project.run(`node_modules/.bin/${name}`, ['--version']), `${version}\n`)
    return project
  }

  before(async () => {
    await registry.start()
    cpSync(join(root, 'package.json'), join(checkout, 'package.json'))
    cpSync(mainTarball, join(checkout, 'packages', basename(mainTarball)))
    const { stdout: settings } = await run('npm', ['config', 'list', '--json'])
    const registries = Object.entries(JSON.parse(settings)).filter(([key]) => /(^|:)registry$/.test(key))
    assert.deepEqual(registries, [['registry', registry.url]])
    assert.equal(manifest.publishConfig, undefined, 'publishConfig could name another registry')
    for (const platform of platforms) await packAddon(platform)
  })

  after(() => {
    registry.stop()
    rmSync(checkout, { recursive: true, force: true })
  })

  it('refuses the tag of another version', () =>
    assert.rejects(publish({ GITHUB_REF_TYPE: 'tag', GITHUB_REF_NAME: 'v0.0.1' }), /The tag v0.0.1 is on version/))

  it('refuses a misspelt option', () => assert.rejects(publish({}, '--dryrun'), /Unknown option '--dryrun'/))

  it('publishes nothing in a dry run, and would make each package public', async () => {
    const { stderr } = await publish({}, '--dry-run')
    assert.equal(stderr.match(/public access/g).length, platforms.length + 1)
    assert.equal(await registry.serves(addonPackage(manifest, WINDOWS)), false)
    assert.equal(await registry.serves(name), false)
  })

  it('stops at an addon that npm refuses', async () => {
    await packAddon(WINDOWS, { isPrivate: true })
    await assert.rejects(publish(), /EPRIVATE.*npm did not publish \S+win32/s)
    assert.equal(await registry.serves(addonPackage(manifest, platforms[0])), true)
    assert.equal(await registry.serves(name), false)
  })

  it('keeps the main package back if an addon was not packed', async () => {
    // The other addons need no tarballs any more, since they are published.
    rmSync(join(checkout, 'packages'), { recursive: true })
    cpSync(mainTarball, join(checkout, 'packages', basename(mainTarball)))
    await assert.rejects(publish(), /neither packages\/ nor the registry has \S+win32-x64-msvc\. /)
    assert.equal(await registry.serves(name), false)
  })

  it('gives up at its limit if an addon is listed, but cannot be downloaded', async () => {
    await packAddon(WINDOWS)
    registry.withheld = /win32.*\.tgz$/
    await assert.rejects(publish({ PUBLISH_WAIT_MINUTES: '0' }), /still does not serve \S+win32/)
    assert.equal(await registry.serves(name), false)
  })

  it('continues while that addon is scanned, and publishes the main package after it', async () => {
    registry.withheld = /win32/
    const publishing = publish()
    async function endScan() {
      for await (const line of createInterface(publishing.child.stdout)) {
        if (!registry.withheld || !line.startsWith('Waiting')) continue
        assert.equal(await registry.serves(name), false)
        registry.withheld = undefined
      }
    }
    const [{ stdout }] = await Promise.all([publishing, endScan()])
    assert.match(stdout, /was accepted before.*\nWaiting .*win32.* of at most 2 minutes/)
    assert.equal(await registry.serves(name), true)
  })

  it('has nothing to do when the tag is pushed afterwards', async () => {
    const { stdout } = await publish({ GITHUB_REF_TYPE: 'tag', GITHUB_REF_NAME: `v${version}` })
    assert.doesNotMatch(stdout, /Publishing/)
  })

  it('can be installed by name with npm and no Rust, and runs the example of the README', async t => {
    const project = await installByName(t, 'npm', [`--cache=${checkout}/npm-cache`])
    assert.equal(project.installedAddons().length, 1)
    assertLocksAllAddons(project, 'package-lock.json')
  })

  it('can be installed by name with pnpm and no Rust, and runs the example of the README', async t => {
    const tools = new Project({ dependencies: { pnpm: PNPM }, allowScripts: { pnpm: true } })
    t.after(() => tools.remove())
    await tools.install({}, ['--omit=dev'])
    const cacheOptions = [`--store-dir=${checkout}/pnpm-store`, `--config.cache-dir=${checkout}/pnpm-cache`]
    const project = await installByName(t, join(tools.directory, 'node_modules/.bin/pnpm'), cacheOptions)
    const installed = readdirSync(join(project.directory, 'node_modules/.pnpm'))
    assert.equal(installed.filter(entry => entry.startsWith(manifest.napi.packageName.replace('/', '+'))).length, 1)
    assertLocksAllAddons(project, 'pnpm-lock.yaml')
  })
})
