/** The addon with assertions. It stays out of the project's root, where the loader and the packages look for the optimized one. */
import { copyFileSync, mkdirSync, renameSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { LIBRARY, addonOf, hostTarget } from '../cross/addon.mjs'

/** Gives the library that cargo has built a name that Node.js loads, and returns that path. */
export function placeTestAddon() {
  const addon = resolve('build/addon', addonOf(hostTarget()))
  const copy = `${addon}.${process.pid}`
  mkdirSync(dirname(addon), { recursive: true })
  copyFileSync(resolve(process.env.CARGO_TARGET_DIR ?? 'target', 'debug', LIBRARY[process.platform]), copy)
  // Writing into the file would crash another run that has it loaded.
  renameSync(copy, addon)
  return addon
}
