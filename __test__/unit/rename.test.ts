import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { renameFile } from '../../ts/rename.js'

/** A rename that fails with these codes, and then succeeds. */
function failing(...codes: string[]): () => Promise<void> {
  return async () => {
    const code = codes.shift()
    if (code !== undefined) throw Object.assign(new Error(code), { code })
  }
}

describe('a rename', () => {
  it('succeeds on Windows once another process has closed the file', async () => {
    await renameFile('a', 'b', 'win32', failing('EBUSY', 'EPERM', 'EACCES'))
  })

  it('fails on Windows if the file stays open', async () => {
    const attempt = failing(...Array<string>(100).fill('EBUSY'))
    await assert.rejects(renameFile('a', 'b', 'win32', attempt), { code: 'EBUSY' })
  })

  it('is not repeated after other errors, or on other systems', async () => {
    await assert.rejects(renameFile('a', 'b', 'win32', failing('ENOENT')), { code: 'ENOENT' })
    await assert.rejects(renameFile('a', 'b', 'linux', failing('EPERM')), { code: 'EPERM' })
  })
})
