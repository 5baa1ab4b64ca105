/**
 * Packs what is published into packages/: the main package, without an addon, and one package for each addon in npm/addons.
 * `--all` fails unless there are addons for all `napi.targets` of package.json. `--local` packs the addon of
 * `npm run build` instead, to test the packages without a second build; it may need this machine's glibc.
 */
import { execFileSync } from 'node:child_process'
import { copyFileSync, cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { NapiCli, parseTriple } from '@napi-rs/cli'
import { billOfMaterials, linkedCrates, notices } from './third-party.mjs'

const manifest = JSON.parse(readFileSync('package.json', 'utf8'))
const { napi } = manifest
const platforms = napi.targets.map(target => ({ target, name: parseTriple(target).platformArchABI }))
const addonOf = platform => `${napi.binaryName}.${platform}.node`
const addons = process.argv.includes('--local') ? '.' : 'npm/addons'
const built = platforms.filter(({ name }) => existsSync(join(addons, addonOf(name))))
const missing = platforms.filter(platform => !built.includes(platform)).map(({ name }) => name)
if (built.length === 0)
  throw new Error('no addon to pack: run node scripts/release-addon.mjs, or npm run build for --local')
if (process.argv.includes('--all') && missing.length > 0) throw new Error(`no addons for ${missing.join(', ')}`)

const writeJson = (file, value) => writeFileSync(file, `${JSON.stringify(value, null, 2)}\n`)

function pack(directory) {
  const options = { stdio: 'inherit', shell: process.platform === 'win32' }
  execFileSync(
    'npm',
    ['pack', '--silent', '--ignore-scripts', '--pack-destination', 'packages', `./${directory}`],
    options
  )
}

rmSync('packages', { recursive: true, force: true })
mkdirSync('packages')

await new NapiCli().createNpmDirs({})
for (const { target, name } of built) {
  const directory = join('npm', name)
  const file = join(directory, 'package.json')
  const platformManifest = JSON.parse(readFileSync(file, 'utf8'))
  const crates = linkedCrates(target)
  copyFileSync(join(addons, addonOf(name)), join(directory, addonOf(name)))
  copyFileSync('LICENSE', join(directory, 'LICENSE'))
  writeFileSync(
    join(directory, 'THIRD-PARTY-LICENSES'),
    notices('This addon contains these packages of crates.io:', crates)
  )
  writeJson(join(directory, 'sbom.cdx.json'), billOfMaterials(platformManifest.name, manifest.version, crates))
  platformManifest.files.push('THIRD-PARTY-LICENSES', 'sbom.cdx.json')
  writeJson(file, platformManifest)
  pack(directory)
}

// Only the packed manifest lists the platform packages: a lock file cannot hold unpublished versions.
const files = manifest.files.filter(name => name !== '*.node')
const optionalDependencies = Object.fromEntries(
  platforms.map(({ name }) => [`${napi.packageName}-${name}`, manifest.version])
)
rmSync('npm/main', { recursive: true, force: true })
mkdirSync('npm/main')
for (const name of [...files, 'README.md', 'LICENSE']) cpSync(name, join('npm/main', name), { recursive: true })
const ofClone = { napi: undefined, scripts: undefined, devDependencies: undefined, overrides: undefined }
writeJson('npm/main/package.json', { ...manifest, ...ofClone, files, optionalDependencies })
pack('npm/main')
