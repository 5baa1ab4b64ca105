/** What the release addons in npm/addons, which `npm run packages` builds, need from the system. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { root } from './project.mjs'

const directory = join(root, 'npm', 'addons')
const addons = readdirSync(directory)
  .filter(file => file.endsWith('.node'))
  .map(file => [file, readFileSync(join(directory, file), 'latin1')])

it('no release addon needs a glibc newer than 2.17', () => {
  assert.notEqual(addons.length, 0)
  for (const [addon, bytes] of addons) {
    const newest = Math.max(0, ...[...bytes.matchAll(/GLIBC_2\.(\d+)/g)].map(([, minor]) => Number(minor)))
    assert.ok(newest <= 17, `${addon} needs glibc 2.${newest}`)
  }
})

it('no release addon needs the Visual C++ runtime', () => {
  for (const [addon, bytes] of addons) assert.ok(!/vcruntime\d+\.dll/i.test(bytes), addon)
})

const MACH_O = { headerSize: 32, symbolTableCommand: 2, commandSizeField: 4, stringPoolField: 16 }

function stringPoolOffset(library) {
  let command = MACH_O.headerSize
  while (library.readUInt32LE(command) !== MACH_O.symbolTableCommand)
    command += library.readUInt32LE(command + MACH_O.commandSizeField)
  return library.readUInt32LE(command + MACH_O.stringPoolField)
}

it('no release addon has a misaligned string pool, which macOS 27 refuses to load', () => {
  for (const [addon, bytes] of addons.filter(([file]) => file.includes('darwin'))) {
    const offset = stringPoolOffset(Buffer.from(bytes, 'latin1'))
    assert.equal(offset % 8, 0, `${addon} is misaligned`)
  }
})
