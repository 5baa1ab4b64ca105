/** `npm run demo`: builds the quick addon and dist/, and runs the `demo` command with the given arguments. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { beforeBuild } from './build-tools.mjs'
import { QUICK_ADDON, placeAddon } from './local-addon.mjs'

function run(program, words, env) {
  const shell = process.platform === 'win32' && program === 'npm'
  const { status, error } = spawnSync(program, words, { stdio: 'inherit', shell, env: { ...process.env, ...env } })
  if (error) throw error
  if (status !== 0) process.exit(status ?? 1)
}

beforeBuild({ what: 'the addon of the demo', minutes: '3 to 5', isRebuild: existsSync(QUICK_ADDON) })
run('cargo', ['build', '--package', 'rocketmq-node', '--config', '.cargo/quick.toml'])
placeAddon(QUICK_ADDON)
run('npm', ['run', '--silent', 'build:ts'])
run(process.execPath, ['dist/cli/main.js', 'demo', ...process.argv.slice(2)], { ROCKETMQ_TEST_ADDON: QUICK_ADDON })
