/** Our Protocol Buffers against a library's, with Apache's own definitions. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { deflateSync, gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import protobuf from 'protobufjs'
import { Decoded, encode } from '../../../ts/consumer/grpc/protobuf.js'
import { receivedOf } from '../../../ts/consumer/grpc/records.js'
import { ProtocolError } from '../../../ts/errors.js'
import { viewRecord } from '../../../ts/message/view-record.js'
import { repositoryRoot } from '../../support/repository.js'

const DEFINITION = 'node_modules/rocketmq-client-nodejs/proto/apache/rocketmq/v2/definition.proto'
const root = protobuf.loadSync(join(repositoryRoot(), DEFINITION))
const SEEDED = { seed: 1, numRuns: 200 }

function received(body: Buffer, system: object) {
  const type = root.lookupType('Message')
  const message = type.fromObject({ body, systemProperties: { receiptHandle: 'handle', ...system } })
  const { record } = receivedOf('T', new Decoded(Buffer.from(type.encode(message).finish())))
  return viewRecord(record, { brokerName: 'a' })
}

function assertRefused(bytes: Uint8Array): void {
  assert.throws(() => receivedOf('T', new Decoded(Buffer.from(bytes))), ProtocolError)
}

describe('a message from a proxy', () => {
  it('keeps its system properties', () => {
    const message = received(Buffer.from('body'), {
      queueId: 3,
      queueOffset: 2 ** 40,
      deliveryAttempt: 4,
      priority: 0,
      bornTimestamp: { seconds: 1_800_000_000, nanos: 7_000_000 },
      storeHost: '10.0.0.1:10911',
      bornHost: 'the-name-of-a-host'
    })
    const { queueId, queueOffsetNumber, reconsumeTimes, priority, bornTimestamp, storeHost, bornHost } = message
    assert.deepEqual(
      [queueId, queueOffsetNumber, reconsumeTimes, priority, bornTimestamp, storeHost, bornHost],
      [3, 2 ** 40, 3, 0, 1_800_000_000_007, '10.0.0.1:10911', '0.0.0.0:0']
    )
  })

  for (const [format, compress] of Object.entries({ gzip: gzipSync, zlib: deflateSync })) {
    it(`is inflated from ${format}`, () => {
      assert.equal(received(compress('the body'), { bodyEncoding: 'GZIP' }).body.toString(), 'the body')
    })

    it(`is not inflated beyond the limit from ${format}`, () => {
      const bomb = compress(Buffer.alloc(64 * 1024 * 1024 + 1))
      assert.throws(() => received(bomb, { bodyEncoding: 'GZIP' }), /cannot be decompressed/)
    })
  }
})

describe('the encoding of gRPC messages', () => {
  it('is read by a library', async () => {
    const type = root.lookupType('SystemProperties')
    const check = (tag: string, queueOffset: number): void => {
      const bytes = encode([
        [1, tag],
        [14, queueOffset],
        [20, [[1, tag]]]
      ])
      const decoded = type.toObject(type.decode(bytes), { longs: Number })
      assert.deepEqual(decoded, { tag, queueOffset, deadLetterQueue: { topic: tag } })
    }
    await fc.assert(
      fc.property(fc.string({ unit: 'grapheme', minLength: 1, maxLength: 200 }), fc.maxSafeNat(), check),
      SEEDED
    )
  })

  it('fails for arbitrary bytes only with a ProtocolError', async () => {
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 40 }), assertRefused), SEEDED)
  })
})
