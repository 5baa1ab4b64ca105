import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { stat } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { Worker } from 'node:worker_threads'
import { Compressor } from '../../../ts/message/compressor.js'
import { compressBody } from '../../../ts/message/compression.js'

const isNeverAbandoned = (): boolean => false

it('only the first small bodies of a tick are compressed at once', async () => {
  const compressor = new Compressor(5)
  const results = [1, 2, 3].map(() => compressor.compress('LZ4', Buffer.alloc(16 * 1024), isNeverAbandoned))
  assert.deepEqual(
    results.map(result => Buffer.isBuffer(result)),
    [true, true, false]
  )
  assert.deepEqual(await results[2], results[0])
})

describe('bodies that wait for compression', () => {
  it('each get their own result, type and level', async () => {
    const [fast, thorough] = [new Compressor(1), new Compressor(9)]
    const kinds = [
      ['ZLIB', fast],
      ['ZLIB', thorough],
      ['ZSTD', fast]
    ] as const
    await Promise.all(
      Array.from({ length: 300 }, async (_, index) => {
        const [type, compressor] = kinds[index % kinds.length]!
        const body = Buffer.alloc(5_000, `body ${index} `)
        assert.deepEqual(
          await compressor.compress(type, body, isNeverAbandoned),
          compressBody(type, body, compressor.level)
        )
      })
    )
  })

  it('hold up neither file access nor another producer, and are skipped once abandoned', async () => {
    const [bulk, body] = [new Compressor(5), randomBytes(512 * 1024)]
    let isAbandoned = false
    const backlog = Array.from({ length: 1_000 }, async () => bulk.compress('ZLIB', body, () => isAbandoned))
    await stat(__filename)
    await new Compressor(5).compress('ZLIB', body, isNeverAbandoned)
    isAbandoned = true
    const compressed = (await Promise.all(backlog)).filter(result => result !== body).length
    assert.ok(compressed < 500, `${compressed} bodies were compressed`)
  })

  it('may belong to a worker thread that is terminated', async () => {
    const program = `
      const { Compressor } = require(${JSON.stringify(require.resolve('../../../ts/message/compressor.js'))})
      const [compressor, body] = [new Compressor(5), require('node:crypto').randomBytes(512 * 1024)]
      const backlog = Array.from({ length: 1000 }, () => compressor.compress('ZLIB', body, () => false))
      backlog[8].then(() => require('node:worker_threads').parentPort.postMessage('busy'))`
    const worker = new Worker(program, { eval: true })
    await once(worker, 'message')
    await worker.terminate()
    const [compressor, body] = [new Compressor(5), Buffer.alloc(64 * 1024)]
    // More turns than the worker has left behind.
    for (let turn = 0; turn < 50; turn++) {
      assert.deepEqual(await compressor.compress('LZ4', body, isNeverAbandoned), compressBody('LZ4', body))
    }
  })
})

it('a running compression does not read a buffer that an aborted send has given back', async () => {
  const body = randomBytes(4 * 1024 * 1024)
  const expected = compressBody('ZLIB', body, 5)
  const running = new Compressor(5).compress('ZLIB', body, isNeverAbandoned)
  body.fill(0)
  assert.ok((await running).equals(expected))
})
