/** The published types, which editors show. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { repositoryRoot } from '../../support/repository.js'

/** An entry of a table of options. */
const OPTION = /^ {4}\w+: .*\bOption</

describe('the published types', () => {
  it('describe every option', () => {
    const dist = join(repositoryRoot(), 'dist')
    const files = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter(name => name.endsWith('.d.ts'))
    const options = files.flatMap(name => {
      const lines = readFileSync(join(dist, name), 'utf8').split('\n')
      return lines.flatMap((line, index) => (OPTION.test(line) ? [{ line, before: lines[index - 1]! }] : []))
    })
    assert.ok(options.length > 80)
    const silent = options.filter(({ before }) => !before.endsWith('*/'))
    assert.deepEqual(silent, [])
  })
})
