/**
 * Type-checks the addon for other platforms without a cross compiler: `node scripts/check-targets.mjs [TARGET...]`, by default for
 * all `napi.targets` of package.json. It needs `rustup target add TARGET`.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { needTarget } from './cross/tools.mjs'

const output = (command, ...args) => execFileSync(command, args, { encoding: 'utf8', maxBuffer: 2 ** 26 }).trim()

function check(target) {
  needTarget(target)
  console.log(`checking ${target}`)
  const args = ['check', '--quiet', '--package', 'rocketmq-node', '--target', target]
  // Overriding a `links` key skips the build script that would compile that C library.
  const { packages } = JSON.parse(output('cargo', 'metadata', '--format-version=1', `--filter-platform=${target}`))
  for (const { links } of packages) if (links) args.push('--config', `target.${target}.${links}.rustc-link-lib=[]`)
  return spawnSync('cargo', [...args, '--target-dir', 'target/cross'], { stdio: 'inherit' }).status === 0
}

const given = process.argv.slice(2)
const targets = given.length > 0 ? given : JSON.parse(readFileSync('package.json', 'utf8')).napi.targets
const failed = targets.filter(target => !check(target))
if (failed.length > 0) {
  console.error(`the check failed for ${failed.join(', ')}`)
  process.exit(1)
}
