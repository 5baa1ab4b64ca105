import { InvalidArgumentError, ProtocolError, addonError, quoted } from '../errors.js'
import { compress, crc32, decompress } from '../native.js'
import { isUint8Array } from '../realm.js'
import { COMPRESSION_TYPE_FLAGS, type CompressionType } from './sys-flag.js'

/** The default limit of a decompressed body: sixteen times a broker's default maximum message size. */
const MAX_INFLATED_BYTES = 64 * 1024 * 1024

/**
 * Compresses a body as producers do (`common/compression`): zlib with its header, LZ4 and ZSTD as frames.
 *
 * @param level the compression level; LZ4 has no levels @default 5
 * @throws InvalidArgumentError if the algorithm does not have the level, or the type or the body is malformed
 */
export function compressBody(type: CompressionType, body: Uint8Array, level = 5): Buffer {
  checkType(type)
  checkBody(body)
  try {
    return compress(type, level, body)
  } catch (error) {
    throw addonError(InvalidArgumentError, error)
  }
}

/**
 * Decompresses a body, to at most `maxBytes`.
 * @throws InvalidArgumentError if the type or the body is malformed
 * @throws ProtocolError if the bytes are of another type, are truncated, or become larger than `maxBytes`
 */
export function decompressBody(type: CompressionType, body: Uint8Array, maxBytes = MAX_INFLATED_BYTES): Buffer {
  checkType(type)
  checkBody(body)
  try {
    return decompress(type, body, maxBytes)
  } catch (error) {
    throw addonError(ProtocolError, error)
  }
}

/**
 * The CRC that records carry of their bodies: CRC-32 without its top bit.
 * @throws InvalidArgumentError if the body is not a Uint8Array
 */
export function bodyCrc(body: Uint8Array): number {
  checkBody(body)
  return crc32(body)
}

function checkType(type: CompressionType): void {
  const types = Object.keys(COMPRESSION_TYPE_FLAGS)
  if (!types.includes(type)) {
    throw new InvalidArgumentError(`the type must be one of ${types.join(', ')}, not ${quoted(type)}`)
  }
}

function checkBody(body: Uint8Array): void {
  if (isUint8Array(body)) return
  throw new InvalidArgumentError(`the body must be a Uint8Array, not ${quoted(body)}`)
}
