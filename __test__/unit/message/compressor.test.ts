import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { stat } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { compressBodyAsync } from '../../../ts/message/compression-queue.js'
import { compressBody } from '../../../ts/message/compression.js'

describe('bodies that wait for compression', () => {
  it('each get their own result, type and level', async () => {
    const kinds = [
      ['ZLIB', 1],
      ['ZLIB', 9],
      ['ZSTD', 1]
    ] as const
    await Promise.all(
      Array.from({ length: 300 }, async (_, index) => {
        const [type, level] = kinds[index % kinds.length]!
        const body = Buffer.alloc(5_000, `body ${index} `)
        assert.deepEqual(await compressBodyAsync(type, body, level), compressBody(type, body, level))
      })
    )
  })

  it('do not hold up the file access of their process', async () => {
    const body = randomBytes(256 * 1024)
    let compressed = 0
    const all = Array.from({ length: 200 }, () => compressBodyAsync('ZLIB', body, 5).then(() => compressed++))
    await stat(__filename)
    assert.ok(compressed < 150, `the file had to wait for ${compressed} bodies`)
    await Promise.all(all)
  })
})

it('a running compression does not read a buffer that an aborted send has given back', async () => {
  const body = randomBytes(4 * 1024 * 1024)
  const expected = compressBody('ZLIB', body, 5)
  const running = compressBodyAsync('ZLIB', body, 5)
  body.fill(0)
  assert.ok((await running).equals(expected))
})
