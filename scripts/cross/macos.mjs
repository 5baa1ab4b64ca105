/** Links for macOS without Apple's SDK. Zig describes the system library, but no frameworks. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

/** chrono names this framework. Its symbols are looked up when the addon loads, like those of Node.js. */
const CORE_FOUNDATION = `--- !tapi-tbd
tbd-version: 4
targets: [ x86_64-macos, arm64-macos ]
install-name: '/System/Library/Frameworks/CoreFoundation.framework/Versions/A/CoreFoundation'
exports:
  - targets: [ x86_64-macos, arm64-macos ]
    symbols: [ _CFRelease ]
...
`

/** The arguments with which `cargo zigbuild` links for `target`. */
export function macosArguments(target) {
  const directory = resolve('target/cross-macos')
  mkdirSync(join(directory, 'CoreFoundation.framework'), { recursive: true })
  writeFileSync(join(directory, 'CoreFoundation.framework/CoreFoundation.tbd'), CORE_FOUNDATION)
  return ['--config', `target.${target}.rustflags=${JSON.stringify(['-L', `framework=${directory}`])}`]
}
