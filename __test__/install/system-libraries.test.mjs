/** The release addons in npm/addons, which `npm run packages` builds. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { root } from './project.mjs'

it('no release addon needs a glibc newer than 2.17', () => {
  const directory = join(root, 'npm', 'addons')
  const addons = readdirSync(directory).filter(file => file.endsWith('.node'))
  assert.notEqual(addons.length, 0)
  for (const addon of addons) {
    const versions = readFileSync(join(directory, addon), 'latin1').matchAll(/GLIBC_2\.(\d+)/g)
    const newest = Math.max(0, ...[...versions].map(([, minor]) => Number(minor)))
    assert.ok(newest <= 17, `${addon} needs glibc 2.${newest}`)
  }
})
