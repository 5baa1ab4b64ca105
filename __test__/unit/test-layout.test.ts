/** Which folders of __test__ may import from which, and that no test ignores background errors. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { dirname, join, sep } from 'node:path'
import { describe, it } from 'node:test'
import { repositoryRoot } from '../support/repository.js'

const tests = join(repositoryRoot(), '__test__')
const files = readdirSync(tests, { recursive: true, encoding: 'utf8' }).filter(file => file.endsWith('.ts'))
const sources = new Map(files.map(file => [file, readFileSync(join(tests, file), 'utf8')]))

const sourceOf = (file: string): string => sources.get(file) ?? ''
const folderOf = (file: string): string => file.split(sep)[0]!

/** The files of __test__ that a file imports. All paths are relative to __test__. */
function importsOf(file: string): string[] {
  const specifiers = sourceOf(file).matchAll(/\b(?:from|import)\s*\(?['"](\.[^'"]*)['"]/g)
  return [...specifiers].map(([, target]) => join(dirname(file), target!)).filter(target => folderOf(target) !== '..')
}

function isAllowed(file: string, target: string): boolean {
  if (folderOf(target) === folderOf(file) || folderOf(target) === 'support') return true
  // Some long tests run Apache's programs.
  return folderOf(file) === 'long' && dirname(target) === join('interop', 'helpers')
}

describe('the folders of the tests', () => {
  it('share code through support, which imports from no suite', () => {
    const imports = files.flatMap(file => importsOf(file).map(target => ({ file, target })))
    assert.notEqual(imports.length, 0)
    assert.deepEqual(
      imports.filter(({ file, target }) => !isAllowed(file, target)),
      []
    )
  })
})

/** The source without template literals, which hold the programs of child processes. */
const codeOf = (file: string): string => sourceOf(file).replaceAll(/`[^`]*`/g, '')

/** A file, and all files of __test__ that it loads. */
function withImports(file: string): string[] {
  const found = new Set([file])
  for (const each of found) for (const target of importsOf(each)) found.add(target.replace(/\.js$/, '.ts'))
  return [...found]
}

describe('the background errors of clients', () => {
  const DISCARD =
    /\bonError(?:(?::| =) (?:\([^)]*\)(?:: void)?|\w+) => (?:undefined|null|void 0|\{\})|\([^)]*\)(?:: void)? \{\})/
  const CLIENT = /\bnew (?:Admin|\w*Producer|\w+Consumer)[(<]|\b(?:follow|startGateway)\(/
  // Unit tests script every response, and the simulation checks each message itself.
  const withServers = files.filter(file => !['unit', 'simulation'].includes(folderOf(file)))

  it('are not discarded: a test names those that it expects, with allow() or allowInFile()', () => {
    for (const form of ['onError() {}', 'onError: () => {}', 'const onError = (): void => undefined'])
      assert.match(form, DISCARD)
    assert.deepEqual(
      withServers.filter(file => DISCARD.test(codeOf(file))),
      []
    )
  })

  it('are checked: a test that creates a client loads support/background-errors', () => {
    const unchecked = withServers
      .filter(file => file.endsWith('.test.ts'))
      .filter(file => {
        const loaded = withImports(file)
        return (
          loaded.some(each => CLIENT.test(codeOf(each))) && !loaded.includes(join('support', 'background-errors.ts'))
        )
      })
    assert.deepEqual(unchecked, [])
  })
})
