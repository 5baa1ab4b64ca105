/**
 * The addons that only a clone uses: that of the tests, with assertions, and that of the demo, which is built quickly.
 * They stay out of the project's root, where packages and images look for the fully optimized one.
 */
import { copyFileSync, mkdirSync, renameSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

export const LIBRARY = { linux: 'librocketmq_node.so', darwin: 'librocketmq_node.dylib', win32: 'rocketmq_node.dll' }

/** `loader/binding.js` knows this path too. */
export const QUICK_ADDON = resolve('build/quick-addon.node')

/** Copies the library that cargo has just built to `addon`. Both builds leave theirs in the same file. */
export function placeAddon(addon) {
  const copy = `${addon}.${process.pid}`
  const library = LIBRARY[process.platform] ?? LIBRARY.linux
  mkdirSync(dirname(addon), { recursive: true })
  copyFileSync(resolve(process.env.CARGO_TARGET_DIR ?? 'target', 'debug', library), copy)
  // Writing into the file would crash another run that has it loaded.
  renameSync(copy, addon)
}
