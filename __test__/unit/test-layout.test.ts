/** Which folders of __test__ may import from which. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { dirname, join, sep } from 'node:path'
import { describe, it } from 'node:test'
import { repositoryRoot } from '../support/repository.js'

const tests = join(repositoryRoot(), '__test__')

const folderOf = (file: string): string => file.split(sep)[0]!

/** The files of __test__ that a file imports. All paths are relative to __test__. */
function importsOf(file: string): string[] {
  const specifiers = readFileSync(join(tests, file), 'utf8').matchAll(/\b(?:from|import)\s*\(?['"](\.[^'"]*)['"]/g)
  return [...specifiers].map(([, target]) => join(dirname(file), target!)).filter(target => folderOf(target) !== '..')
}

function isAllowed(file: string, target: string): boolean {
  if (folderOf(target) === folderOf(file) || folderOf(target) === 'support') return true
  // Some long tests run Apache's programs.
  return folderOf(file) === 'long' && dirname(target) === join('interop', 'helpers')
}

describe('the folders of the tests', () => {
  it('share code through support, which imports from no suite', () => {
    const files = readdirSync(tests, { recursive: true, encoding: 'utf8' }).filter(file => file.endsWith('.ts'))
    const imports = files.flatMap(file => importsOf(file).map(target => ({ file, target })))
    assert.notEqual(imports.length, 0)
    assert.deepEqual(
      imports.filter(({ file, target }) => !isAllowed(file, target)),
      []
    )
  })
})
