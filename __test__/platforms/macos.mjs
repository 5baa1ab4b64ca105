/** What can be known about an addon for macOS without running it. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { cached, conda, output } from '../../scripts/cross/tools.mjs'

const OF_THE_SYSTEM = /^\/(usr\/lib|System\/Library\/Frameworks)\//
/** Node.js has the first two, and CoreFoundation the last. Any other would fail only when the addon loads. */
const LOOKED_UP = /^_(napi_|node_api_|CF[A-Z])/

/** Fails unless `addon` is a library for `cpu` that Node.js can register, and needs nothing but macOS and Node.js. */
export function inspect(addon, cpu) {
  const llvm = cached('llvm', directory => conda(directory, 'llvm-tools'))
  const lines = (tool, ...args) => output(join(llvm, 'bin', tool), [...args, addon]).split('\n')

  const headers = lines('llvm-objdump', '--macho', '--private-headers').join('\n')
  assert.match(headers, cpu === 'arm64' ? /MH_MAGIC_64 +ARM64 .* DYLIB / : /MH_MAGIC_64 +X86_64 .* DYLIB /)
  if (cpu === 'arm64') assert.match(headers, /LC_CODE_SIGNATURE/, 'macOS on ARM loads only signed code')

  const libraries = [...headers.matchAll(/cmd LC_LOAD_DYLIB\n.*\n +name (\S+)/g)].map(([, name]) => name)
  assert.ok(libraries.includes('/usr/lib/libSystem.B.dylib'))
  for (const library of libraries) assert.match(library, OF_THE_SYSTEM)

  const imports = lines('llvm-nm', '-m', '--undefined-only').filter(line => !/\(from \w+\)$/.test(line))
  for (const line of imports) assert.match(/external (\S+)/.exec(line)[1], LOOKED_UP)
  assert.match(lines('llvm-objdump', '--macho', '--exports-trie').join('\n'), / _napi_register_module_v1$/m)
}
