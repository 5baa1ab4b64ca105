/**
 * Publishes the packages in packages/: `node scripts/publish.mjs [--dry-run] [--registry URL] [--otp CODE] [--tag TAG]`.
 * It skips what the registry has accepted before, so it can be run again after any failure.
 *
 * npm serves a package only after it has scanned it. The main package waits until all addons can be installed: an
 * install before that would silently get no addon, and its lock file would keep it that way.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { addonPackage, platformOf, tarballName } from './package-names.mjs'
import { spawnArguments } from './spawn-arguments.mjs'

/** A scan has taken 90 minutes. The timeout in release.yml covers two waits: for the addons and for the main package. */
const WAIT_MINUTES = Number(process.env.PUBLISH_WAIT_MINUTES || 150)
const MINUTE_MS = 60_000
const FIRST_PAUSE_MS = 2_000
/** How npm's registry and Verdaccio refuse a version that they have. During a scan, nothing else reveals it. */
const ALREADY_ACCEPTED = /cannot publish over (the )?previously (published|staged)|package is already present/i
const RUN_AGAIN = 'run this again with the same packages/. It skips what is published'

const manifest = JSON.parse(readFileSync('package.json', 'utf8'))
const { name: main, version } = manifest
const options = process.argv.slice(2)
const { 'dry-run': isDryRun } = checkedOptions()

const tarballOf = name => `./packages/${tarballName(name, version)}`
const isPacked = name => existsSync(tarballOf(name))

function fail(text) {
  console.error(text)
  process.exit(1)
}

/** npm only warns of an option that it does not know, so a misspelt `--dry-run` would publish. */
function checkedOptions() {
  const text = { type: 'string' }
  try {
    return parseArgs({ options: { 'dry-run': { type: 'boolean' }, registry: text, otp: text, tag: text } }).values
  } catch (error) {
    return fail(`${error.message}. The options are --dry-run, --registry URL, --otp CODE and --tag TAG.`)
  }
}

function npm(words, spawnOptions) {
  const result = spawnSync(...spawnArguments('npm', [...words, ...options], { encoding: 'utf8', ...spawnOptions }))
  if (result.error) fail(`npm does not run (${result.error.message}): put it on the PATH`)
  return result
}

function download(name) {
  // The user's cache has the tarball from `npm publish`, and the user's `min-release-age` would hide a new version.
  const cache = mkdtempSync(join(tmpdir(), 'rocketmq-native-publish-'))
  const env = { ...process.env, npm_config_cache: cache, npm_config_min_release_age: '0' }
  const result = npm(['pack', `${name}@${version}`, '--dry-run', '--no-update-notifier'], { env })
  rmSync(cache, { recursive: true, force: true })
  return result
}

/** A version can be listed before its tarball is served. */
const isInstallable = name => download(name).status === 0

function publish(name) {
  if (isInstallable(name)) return console.log(`${name} ${version} is published already, and is not replaced`)
  console.log(`Publishing ${name} ${version}`)
  // npm refuses a pre-release without a dist-tag, so that it does not become `latest`.
  const distTag = version.includes('-') ? ['--tag', 'next'] : []
  // npm asks for the second factor only if its input and output are the terminal.
  const stdio = ['inherit', 'inherit', 'pipe']
  const { status, stderr } = npm(['publish', tarballOf(name), '--access', 'public', ...distTag], { stdio })
  if (ALREADY_ACCEPTED.test(stderr)) return console.log(`${name} ${version} was accepted before, and is not served yet`)
  process.stderr.write(stderr)
  if (status !== 0) fail(`npm did not publish ${name}. Fix the error above, and ${RUN_AGAIN}.`)
}

async function untilInstallable(names) {
  if (isDryRun) return
  const start = Date.now()
  let pending = names
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MINUTE_MS)) {
    pending = pending.filter(name => !isInstallable(name))
    if (pending.length === 0) return
    const list = pending.join(', ')
    const minutes = (Date.now() - start) / MINUTE_MS
    if (minutes >= WAIT_MINUTES) {
      process.stderr.write(download(pending[0]).stderr)
      const cause = `After ${WAIT_MINUTES} minutes the registry still does not serve ${list}; a 404 can mean a review`
      fail(`${cause}. When \`npm pack --dry-run ${pending[0]}@${version}\` works, ${RUN_AGAIN}.`)
    }
    console.log(`Waiting for the registry to serve ${list} (${minutes.toFixed(1)} of at most ${WAIT_MINUTES} minutes)`)
    await sleep(pauseMs)
  }
}

const { GITHUB_REF_TYPE: refType, GITHUB_REF_NAME: tag } = process.env
if (refType === 'tag' && tag !== `v${version}`) fail(`The tag ${tag} is on version ${version}: name it v${version}.`)
if (Number.isNaN(WAIT_MINUTES)) fail('PUBLISH_WAIT_MINUTES is not a number: set it to one, such as 150.')
if (!isPacked(main)) fail(`${tarballOf(main)} is missing: download the artifact "packages" of the Release workflow.`)

const addons = manifest.napi.targets.map(target => addonPackage(manifest, platformOf(target)))
const packed = addons.filter(isPacked)
for (const addon of packed) publish(addon)
await untilInstallable(packed)

const missing = addons.filter(addon => !isPacked(addon) && !isInstallable(addon))
if (missing.length > 0) {
  const cause = `${main} was not published, because neither packages/ nor the registry has ${missing.join(', ')}`
  fail(`${cause}. Download the artifact "packages" of the Release workflow, and run this again.`)
}

publish(main)
await untilInstallable([main])
console.log(isDryRun ? 'This was a dry run: nothing was published.' : `${main} ${version} can be installed.`)
