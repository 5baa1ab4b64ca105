/** A panic that unwinds into Node.js aborts the process, so every way into the addon needs its guard. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { repositoryRoot } from '../support/repository.js'

const directory = join(repositoryRoot(), 'crates', 'node', 'src')
const sources = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  .filter(file => file.endsWith('.rs'))
  .map(file => ({ file, text: readFileSync(join(directory, file), 'utf8').replaceAll(/^\s*\/\/.*$/gm, '') }))

const EXPORT = /#\[(?:napi_derive::)?napi\b(.*?)\b(fn|struct|impl|enum|const(?! fn)) (\w+)/gs

function exported(wanted: string) {
  const found = sources.flatMap(({ text }) =>
    [...text.matchAll(EXPORT)]
      .filter(([, , kind]) => kind === wanted)
      .map(([, attributes = '', , name]) => ({ attributes, name, text }))
  )
  assert.notEqual(found.length, 0)
  return found
}

describe('the addon catches panics', () => {
  it('in every function, method, constructor and getter', () => {
    for (const { attributes, name } of exported('fn'))
      assert.match(attributes, /\bcatch_unwind\b/, `${name} needs #[napi(catch_unwind)]`)
  })

  it('in the finalizer of every class', () => {
    for (const { attributes, name, text } of exported('struct')) {
      const guard = `guard_finalizer!(${name})`
      assert.ok(/\bobject\b/.test(attributes) || text.includes(guard), `${name} needs ${guard}`)
    }
  })

  it('in the work behind every promise, and in the state of every function', () => {
    const files = sources
      .filter(({ text }) => /AsyncTask|create_deferred|create_function|env\.spawn/.test(text))
      .map(({ file }) => file)
    assert.deepEqual(files, ['guard.rs'], 'use guard::promise and guard::bound')
  })
})
