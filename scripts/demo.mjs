/** `npm run demo`: makes the development build and dist/, and runs the `demo` command with the given arguments. */
import { spawnSync } from 'node:child_process'
import { BUILD_ADDON, beforeAddon, placeAddon } from './local-addon.mjs'
import { spawnArguments } from './spawn-arguments.mjs'

const WHICH_BUILD = `
This is the development build, which has assertions and little optimization.
For the full speed, run: npm run build && node dist/cli/main.js demo
`

function run([program, ...words], options) {
  const { status, error, stdout } = spawnSync(...spawnArguments(program, words, { stdio: 'inherit', ...options }))
  if (error) throw error
  if (status !== 0) process.exit(status ?? 1)
  return stdout
}

beforeAddon()
const output = run(BUILD_ADDON, { stdio: ['inherit', 'pipe', 'inherit'], encoding: 'utf8', maxBuffer: Infinity })
const { addon } = await placeAddon(output)
run(['npm', 'run', '--silent', 'build:ts'])
console.log(WHICH_BUILD)
const env = { ...process.env, ROCKETMQ_TEST_ADDON: addon }
run([process.execPath, 'dist/cli/main.js', 'demo', ...process.argv.slice(2)], { env })
