import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inUtf8 } from '../../../ts/cli/encoding.js'
import { linesOf } from '../../../ts/cli/lines.js'

/** The lines of these bytes, however they arrive. */
async function lines(bytes: Buffer, encoding?: string, maxBytes = 100): Promise<Buffer[]> {
  const readings: Buffer[][] = []
  for (const size of [bytes.length, 1, 2, 3]) {
    const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
      bytes.subarray(i * size, i * size + size)
    )
    const read: Buffer[] = []
    for await (const line of linesOf(inUtf8(asInput(chunks), encoding), maxBytes)) read.push(line)
    readings.push(read)
  }
  for (const reading of readings) assert.deepEqual(reading, readings[0])
  return readings[0]!
}

async function* asInput(chunks: readonly Buffer[]): AsyncGenerator<Buffer> {
  yield* chunks
}

const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le')

describe('lines of standard input', () => {
  const saved: [how: string, bytes: Buffer, encoding?: string][] = [
    ['in UTF-8', Buffer.from('Zürich\n\nß€😀\n')],
    ['without an end of the last line', Buffer.from('Zürich\n\nß€😀')],
    ['with CR LF', Buffer.from('Zürich\r\n\r\nß€😀\r\n')],
    ['with CR', Buffer.from('Zürich\r\rß€😀\r')],
    ['with a byte-order mark', Buffer.from('\ufeffZürich\n\nß€😀\n')],
    ['in UTF-16, as PowerShell saves them', utf16('\ufeffZürich\r\n\r\nß€😀\r\n')],
    ['in UTF-16 of the other order', utf16('\ufeffZürich\n\nß€😀\n').swap16()],
    ['in UTF-16 without a mark', utf16('Zürich\n\nß€😀\n'), 'utf-16le']
  ]
  for (const [how, bytes, encoding] of saved) {
    it(`are the same ${how}`, async () => {
      assert.deepEqual((await lines(bytes, encoding)).map(String), ['Zürich', '', 'ß€😀'])
    })
  }

  it('are the bytes that stand there where no encoding is known', async () => {
    const bytes = Buffer.from([0xff, 0xe9, 0, 0x80, 0xe2, 0x80, 0xa8])
    assert.deepEqual(await lines(bytes), [bytes])
    assert.deepEqual(await lines(Buffer.from([0xe9, 0x0a])), [Buffer.from([0xe9])])
    assert.deepEqual(await lines(Buffer.from([0xe9, 0x0a]), 'latin1'), [Buffer.from('é')])
  })

  it('are none of nothing, and of a mark alone', async () => {
    assert.deepEqual([...(await lines(Buffer.from('\ufeff'))), ...(await lines(utf16('\ufeff')))], [])
  })

  it('that cannot be read are refused with what to do', async () => {
    await assert.rejects(lines(utf16('Zurich\n')), /looks like UTF-16 without a byte-order mark.* --encoding utf-16le/)
    await assert.rejects(
      lines(Buffer.from([0xe9, 0x0a]), 'utf-8'),
      /not valid utf-8: name its encoding with --encoding/
    )
    await assert.rejects(lines(Buffer.alloc(101, 'x')), /line 1 has more than 100 bytes/)
  })
})
