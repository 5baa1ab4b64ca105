/** `npm run demo`: builds the quick addon and dist/, and runs the `demo` command with the given arguments. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { beforeBuild } from './build-tools.mjs'
import { LIST_ARTIFACTS, QUICK_ADDON, placeAddon } from './local-addon.mjs'

function run(program, words, options) {
  const shell = process.platform === 'win32' && program === 'npm'
  const { status, error, stdout } = spawnSync(program, words, { stdio: 'inherit', shell, ...options })
  if (error) throw error
  if (status !== 0) process.exit(status ?? 1)
  return stdout
}

beforeBuild({ what: 'the addon of the demo', minutes: '5 to 8', isRebuild: existsSync(QUICK_ADDON) })
const build = ['build', '--package', 'rocketmq-node', '--config', '.cargo/quick.toml', LIST_ARTIFACTS]
const output = run('cargo', build, { stdio: ['inherit', 'pipe', 'inherit'], encoding: 'utf8', maxBuffer: Infinity })
placeAddon(output, QUICK_ADDON)
run('npm', ['run', '--silent', 'build:ts'])
const env = { ...process.env, ROCKETMQ_TEST_ADDON: QUICK_ADDON }
run(process.execPath, ['dist/cli/main.js', 'demo', ...process.argv.slice(2)], { env })
