import { InvalidArgumentError, ProtocolError, addonError, quoted } from '../errors.js'
import { type NativeFrame, decodeFrame as decodeNative, encodeFrame as encodeNative } from '../native.js'

/** A whole remoting frame (`remoting/protocol/RemotingCommand.java`). */
export interface Frame {
  /** Encoding of the header. */
  readonly serializeType: 'JSON' | 'ROCKETMQ'
  /** Request or response code. */
  readonly code: number
  /** `LanguageCode`: 0 JAVA, 12 RUST, 13 NODE_JS. */
  readonly language: number
  /** Ordinal of `MQVersion`. */
  readonly version: number
  /** Correlates a response with its request. */
  readonly opaque: number
  /** Bit 0: response; bit 1: oneway. */
  readonly flag: number
  readonly remark?: string | undefined
  readonly extFields: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

/**
 * Encodes a frame, including its length prefix. A code that exceeds 16 bits forces a JSON header.
 * @throws InvalidArgumentError if the frame exceeds 16 MiB, a header name exceeds 32,767 bytes, or a field is invalid
 */
export function encodeFrame(frame: Frame): Buffer {
  const { remark, body, ...rest } = frame
  if (rest.serializeType !== 'JSON' && rest.serializeType !== 'ROCKETMQ') {
    throw new InvalidArgumentError(`serializeType must be JSON or ROCKETMQ, not ${quoted(rest.serializeType)}`)
  }
  const native: NativeFrame = { ...rest, extFields: { ...frame.extFields }, body: Buffer.from(body) }
  if (remark !== undefined) native.remark = remark
  try {
    return encodeNative(native)
  } catch (error) {
    throw addonError(InvalidArgumentError, error)
  }
}

/**
 * Decodes exactly one frame.
 * @throws ProtocolError if the bytes are not exactly one frame
 */
export function decodeFrame(bytes: Uint8Array): Frame & { readonly body: Buffer } {
  try {
    const frame = decodeNative(bytes)
    return { ...frame, serializeType: frame.serializeType === 'JSON' ? 'JSON' : 'ROCKETMQ' }
  } catch (error) {
    throw addonError(ProtocolError, error)
  }
}
