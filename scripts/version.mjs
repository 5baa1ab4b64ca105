/**
 * The version in package.json is that of the whole product. This checks the files that have to repeat it, or with
 * `--write` updates them. `npm version` calls it that way.
 */
import { writeFileSync } from 'node:fs'
import { read } from './tables.mjs'

const { version } = JSON.parse(read('package.json'))

const LOCKED_CRATES = /(?<=^name = "rocketmq-[\w-]+"\nversion = ")(?!0\.0\.0)[^"]+/gm
const TARBALLS = /(?<=rocketmq-native-)\d\S*(?=\.tgz)/g

/** For each file, a pattern that matches exactly its copies of the version. */
const COPIES = {
  'Cargo.toml': /(?<=^\[workspace\.package\]\nversion = ")[^"]+/gm,
  'Cargo.lock': LOCKED_CRATES,
  'fuzz/Cargo.lock': LOCKED_CRATES,
  'package-lock.json': /(?<="name": "rocketmq-native",\s+"version": ")[^"]+/g,
  'native.js': /(?<=bindingPackageVersion !== ')[^']+|(?<=version mismatch, expected )\S+/g,
  'examples/deployment/chart/Chart.yaml': /(?<=^(?:version|appVersion): )\S+/gm,
  'docs/operate/containers.md': TARBALLS,
  'docs/operate/install.md': TARBALLS,
  'docs/operate/kubernetes.md': /(?<=\/rocketmq-native:)\d\S*/g
}

const failures = []
for (const [path, pattern] of Object.entries(COPIES)) {
  const text = read(path)
  if (text.search(pattern) < 0) {
    failures.push(`${path} has no version any more: update scripts/version.mjs`)
    continue
  }
  const updated = text.replace(pattern, version)
  if (updated === text) continue
  if (process.argv.includes('--write')) writeFileSync(new URL(`../${path}`, import.meta.url), updated)
  else failures.push(`${path} has another version than ${version}: node scripts/version.mjs --write`)
}
for (const failure of failures) console.error(failure)
process.exitCode = failures.length === 0 ? 0 : 1
