/**
 * The addons that only a clone uses: that of the tests, with assertions, and that of the demo, which is built quickly.
 * They stay out of the project's root, where packages and images look for the fully optimized one.
 */
import { copyFileSync, mkdirSync, renameSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

/** `loader/binding.js` knows this path too. */
export const QUICK_ADDON = resolve('build/quick-addon.node')

/** With this option cargo prints where it has put each file, which depends on the user's settings. */
export const LIST_ARTIFACTS = '--message-format=json-render-diagnostics'

/** What cargo has built, by its output with that option. */
export function artifactsIn(output) {
  const messages = output.split('\n').flatMap(line => (line.startsWith('{') ? [JSON.parse(line)] : []))
  return messages.filter(({ reason }) => reason === 'compiler-artifact')
}

/** Copies the library that cargo has just built to `addon`, and returns the library's path. */
export function placeAddon(output, addon) {
  const { filenames } = artifactsIn(output).find(({ target }) => target.name === 'rocketmq_node')
  const library = filenames.find(name => /\.(so|dylib|dll)$/.test(name))
  const copy = `${addon}.${process.pid}`
  mkdirSync(dirname(addon), { recursive: true })
  copyFileSync(library, copy)
  // Writing into the file would crash another run that has it loaded.
  renameSync(copy, addon)
  return library
}
