/**
 * The development build of the addon, on which the demo and the tests run. It stays out of the project's root, where
 * packages and images look for the fully optimized one.
 */
import { copyFileSync, existsSync, mkdirSync, renameSync } from 'node:fs'
import { resolve } from 'node:path'
import { beforeBuild } from './build-tools.mjs'

/** `loader/binding.js` knows this path too. */
const DIRECTORY = resolve('build/addon')

/** With this option cargo prints where it has put each file, which depends on the user's settings. */
export const LIST_ARTIFACTS = '--message-format=json-render-diagnostics'

/** The Rust tests turn on `fault-fs`. Without it here, cargo would compile nearly all of our crates again for them. */
export const BUILD_ADDON = [
  'cargo',
  'build',
  '--package=rocketmq-node',
  '--features=rocketmq-env/fault-fs',
  LIST_ARTIFACTS
]

/** Ends the process with a remedy if a tool is missing, and otherwise announces the build. */
export function beforeAddon() {
  beforeBuild({ what: 'the addon for the demo and the tests', minutes: '3 to 6', isRebuild: existsSync(DIRECTORY) })
}

/** What cargo has built, by its output with `LIST_ARTIFACTS`. */
export function artifactsIn(output) {
  const messages = output.split('\n').flatMap(line => (line.startsWith('{') ? [JSON.parse(line)] : []))
  return messages.filter(({ reason }) => reason === 'compiler-artifact')
}

/** Copies the library that cargo has just built into build/addon, and resolves with both paths. */
export async function placeAddon(output) {
  // This needs `npm install`, and a static import would fail before that is checked.
  const { addonOf, hostTarget } = await import('./cross/addon.mjs')
  const addon = resolve(DIRECTORY, addonOf(hostTarget()))
  const { filenames } = artifactsIn(output).find(({ target }) => target.name === 'rocketmq_node')
  const library = filenames.find(name => /\.(so|dylib|dll)$/.test(name))
  const copy = `${addon}.${process.pid}`
  mkdirSync(DIRECTORY, { recursive: true })
  copyFileSync(library, copy)
  // Writing into the file would crash another run that has it loaded.
  renameSync(copy, addon)
  return { addon, library }
}
