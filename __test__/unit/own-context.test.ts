import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { it } from 'node:test'
import { promisify } from 'node:util'

const PROGRAM = `
const { AsyncLocalStorage } = require('node:async_hooks')
const { inOwnContext } = require(process.argv[1])
const storage = new AsyncLocalStorage()
const enter = value => {
  console.log(storage.getStore())
  storage.enterWith(value)
}
const call = storage.run('start', () => inOwnContext(enter))
call('first')
call('second')
`

for (const flags of [[], ['--no-async-context-frame']]) {
  it(`what a call enters reaches no other call, with the flags [${flags}]`, async () => {
    const words = [...flags, '-e', PROGRAM, require.resolve('../../ts/own-context.js')]
    const { stdout } = await promisify(execFile)(process.execPath, words)
    assert.equal(stdout, 'start\nstart\n')
  })
}
