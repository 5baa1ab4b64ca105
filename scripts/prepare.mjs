/**
 * Builds the addon and dist/ if they are missing, when npm packs a git repository (`prepare`) or a clone (`prepack`).
 * Nothing is built for `npm install` or `npm ci` in a clone, where the developer runs `npm run build`.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { checkPackages } from './build-tools.mjs'
import { spawnArguments } from './spawn-arguments.mjs'

function run(script) {
  const { status } = spawnSync(...spawnArguments('npm', ['run', script], { stdio: 'inherit' }))
  if (status !== 0) process.exit(status ?? 1)
}

/** Whether npm is running for the project in this directory, not for one that depends on it. */
function isProject() {
  const project = process.env.npm_config_local_prefix ?? process.env.INIT_CWD
  return project !== undefined && realpathSync(project) === realpathSync('.')
}

if (process.env.npm_lifecycle_event !== 'prepare' || !isProject()) {
  const missing = []
  if (!readdirSync('.').some(name => name.endsWith('.node'))) missing.push('build:native')
  if (!existsSync('dist/index.js')) missing.push('build:ts')
  if (missing.length > 0) checkPackages()
  for (const script of missing) run(script)
}
