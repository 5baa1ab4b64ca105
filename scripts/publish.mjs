/**
 * Publishes the packages in packages/, with the given options of `npm publish`: `node scripts/publish.mjs --dry-run`.
 * The main package goes last, after the packages it depends on. Packages that an interrupted run already published are
 * skipped.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, readdirSync } from 'node:fs'

const { name, version } = JSON.parse(readFileSync('package.json', 'utf8'))
const { GITHUB_REF_TYPE: refType, GITHUB_REF_NAME: tag } = process.env
if (refType === 'tag' && tag !== `v${version}`) throw new Error(`the tag ${tag} is not that of version ${version}`)

const ending = `-${version}.tgz`
const packages = readdirSync('packages').flatMap(file => (file.endsWith(ending) ? file.slice(0, -ending.length) : []))
if (!packages.includes(name)) throw new Error('packages/ has no main package: npm run packages makes it')

// npm refuses a pre-release without a dist-tag, so that it does not become `latest`.
const options = [...(version.includes('-') ? ['--tag', 'next'] : []), ...process.argv.slice(2)]

for (const each of [...packages.filter(other => other !== name), name]) {
  const published = spawnSync('npm', ['view', `${each}@${version}`, 'version'], { encoding: 'utf8' }).stdout.trim()
  if (published === version) console.log(`${each} ${version} is published already`)
  else execFileSync('npm', ['publish', `./packages/${each}${ending}`, ...options], { stdio: 'inherit' })
}
