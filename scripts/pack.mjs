/**
 * Packs what is published into packages/: the main package, without an addon, and one package for each addon in npm/addons.
 * `--build` first builds this machine's addon there. `--all` builds, or else demands, those of all `napi.targets` in package.json.
 * `--local` packs the addon of `npm run build` instead, to test the packages without a second build.
 *
 * A package that is not fit to publish is marked private, so that npm refuses it.
 */
import { execFileSync } from 'node:child_process'
import { copyFileSync, cpSync, existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { NapiCli, parseTriple } from '@napi-rs/cli'
import { ADDONS, addonOf, buildAddon, flawOf, hostTarget } from './cross/addon.mjs'
import { addonPackage } from './package-names.mjs'
import { spawnArguments } from './spawn-arguments.mjs'
import { billOfMaterials, linkedCrates, notices } from './third-party.mjs'

const manifest = JSON.parse(readFileSync('package.json', 'utf8'))
const { napi } = manifest
const platforms = napi.targets.map(target => ({ target, name: parseTriple(target).platformArchABI }))
const { all, build, local } = parseArgs({
  options: { all: { type: 'boolean' }, build: { type: 'boolean' }, local: { type: 'boolean' } }
}).values

if (build) {
  // Addons of an earlier build would be packed with this one's.
  rmSync(ADDONS, { recursive: true, force: true })
  const targets = all ? napi.targets : [hostTarget()]
  for (const [index, target] of targets.entries()) {
    console.log(`\n=== ${target} (${index + 1} of ${targets.length})`)
    buildAddon(target)
  }
}

const addons = local ? '.' : ADDONS
const built = platforms.filter(({ target }) => existsSync(join(addons, addonOf(target))))
const missing = platforms.filter(platform => !built.includes(platform)).map(({ name }) => name)
if (built.length === 0) throw new Error('no addon to pack: run npm run packages, or npm run build for --local')
if (all && missing.length > 0) throw new Error(`no addons for ${missing.join(', ')}`)
const flaw = target => (local ? "may need this machine's version of the system libraries" : flawOf(target))

const writeJson = (file, value) => writeFileSync(file, `${JSON.stringify(value, null, 2)}\n`)

function pack(directory) {
  const words = ['pack', '--silent', '--ignore-scripts', '--pack-destination', 'packages', `./${directory}`]
  execFileSync(...spawnArguments('npm', words, { stdio: 'inherit' }))
}

rmSync('packages', { recursive: true, force: true })
mkdirSync('packages')

await new NapiCli().createNpmDirs({})
for (const { target, name } of built) {
  const directory = join('npm', name)
  const file = join(directory, 'package.json')
  const platformManifest = JSON.parse(readFileSync(file, 'utf8'))
  const crates = linkedCrates(target)
  copyFileSync(join(addons, addonOf(target)), join(directory, addonOf(target)))
  copyFileSync('LICENSE', join(directory, 'LICENSE'))
  writeFileSync(
    join(directory, 'THIRD-PARTY-LICENSES'),
    notices('This addon contains these packages of crates.io:', crates)
  )
  writeJson(join(directory, 'sbom.cdx.json'), billOfMaterials(platformManifest.name, manifest.version, crates))
  platformManifest.files.push('THIRD-PARTY-LICENSES', 'sbom.cdx.json')
  writeJson(file, { ...platformManifest, private: flaw(target) === undefined ? undefined : true })
  pack(directory)
}

// Only the packed manifest lists the platform packages: a lock file cannot hold unpublished versions.
const files = manifest.files.filter(name => name !== '*.node')
const optionalDependencies = Object.fromEntries(
  platforms.map(({ name }) => [addonPackage(manifest, name), manifest.version])
)
rmSync('npm/main', { recursive: true, force: true })
mkdirSync('npm/main')
for (const name of [...files, 'README.md', 'LICENSE']) cpSync(name, join('npm/main', name), { recursive: true })
const ofClone = {
  allowScripts: undefined,
  napi: undefined,
  scripts: undefined,
  devDependencies: undefined,
  overrides: undefined
}
writeJson('npm/main/package.json', { ...manifest, ...ofClone, files, optionalDependencies })
pack('npm/main')

console.log()
for (const { target, name } of built) {
  const size = `${(statSync(join(addons, addonOf(target))).size / 1e6).toFixed(1)} MB`
  const verdict = flaw(target) === undefined ? 'fit to publish' : `for tests only: ${flaw(target)}`
  console.log(`${name.padEnd(18)}${size.padStart(7)}  ${verdict}`)
}
