import { isIP } from 'node:net'
import Long from 'long'
import { InvalidArgumentError, ProtocolError, addonError, quoted } from '../errors.js'
import { decodeRecordBytes, encodeRecordBytes } from '../native.js'
import { isUint8Array } from '../realm.js'

/** A 64-bit number, as an argument. */
export type LongLike = Long | bigint | number

/** A message in the commit log, or in a pull response (`common/message/MessageDecoder.java`). */
export interface MessageRecord {
  /** Above 127 bytes the record is of version 2. */
  readonly topic: string
  readonly queueId: number
  /** The user's flag. */
  readonly flag: number
  readonly queueOffset: LongLike
  /** Where the record begins in the commit log. */
  readonly physicalOffset: LongLike
  /** Bits of `MessageSysFlag`; the IPv6 bits are derived from the hosts. */
  readonly sysFlag: number
  /** Milliseconds since 1970 at the producer. */
  readonly bornTimestamp: number
  /** IP address of the producer. */
  readonly bornHost: string
  readonly bornPort: number
  /** Milliseconds since 1970 at the broker. */
  readonly storeTimestamp: number
  /** IP address of the broker. */
  readonly storeHost: string
  readonly storePort: number
  readonly reconsumeTimes: number
  readonly preparedTransactionOffset: LongLike
  /** As stored: compressed when `sysFlag` says so. */
  readonly body: Uint8Array
  /** `name 0x01 value 0x02` repeated. */
  readonly properties: string
}

/** A record that was decoded: its numbers are `Long`s and its body a Buffer of its own. */
export interface DecodedMessageRecord extends MessageRecord {
  readonly queueOffset: Long
  readonly physicalOffset: Long
  readonly preparedTransactionOffset: Long
  readonly body: Buffer
}

/**
 * Encodes a record, with the CRC of its body.
 * @throws InvalidArgumentError if a field is missing, the format cannot hold the topic, the body or the properties, or a host is not an
 * IP address
 */
export function encodeRecord(record: MessageRecord): Buffer {
  try {
    const { body } = record
    if (!isUint8Array(body)) {
      throw new InvalidArgumentError(`body must be a Uint8Array, not ${quoted(body)}`)
    }
    for (const what of ['bornHost', 'storeHost'] as const) {
      if (isIP(record[what]) === 0) {
        throw new InvalidArgumentError(`${what} must be an IP address, not ${quoted(record[what])}`)
      }
    }
    return encodeRecordBytes({
      ...record,
      queueOffset: toBigInt('queueOffset', record.queueOffset),
      physicalOffset: toBigInt('physicalOffset', record.physicalOffset),
      preparedTransactionOffset: toBigInt('preparedTransactionOffset', record.preparedTransactionOffset),
      body: Buffer.from(body)
    })
  } catch (error) {
    if (error instanceof InvalidArgumentError) throw error
    throw addonError(InvalidArgumentError, error)
  }
}

/**
 * Decodes the record at the start of `bytes` and checks the CRC of its body.
 * @throws ProtocolError if the record is truncated or corrupt
 */
export function decodeRecord(bytes: Uint8Array): DecodedMessageRecord {
  try {
    const record = decodeRecordBytes(bytes)
    return {
      ...record,
      queueOffset: toLong('queueOffset', record.queueOffset),
      physicalOffset: toLong('physicalOffset', record.physicalOffset),
      preparedTransactionOffset: toLong('preparedTransactionOffset', record.preparedTransactionOffset)
    }
  } catch (error) {
    throw addonError(ProtocolError, error)
  }
}

function toBigInt(what: string, value: LongLike): bigint {
  return BigInt(toLong(what, value).toString())
}

/**
 * Any 64-bit number as a Long.
 *
 * @param what its name, for the error
 * @throws InvalidArgumentError if the value is not a 64-bit integer, or a `number` above 2^53, which has lost precision
 */
export function toLong(what: string, value: LongLike): Long {
  if (typeof value === 'number' && Number.isSafeInteger(value)) return Long.fromNumber(value)
  if (typeof value === 'bigint' && BigInt.asIntN(64, value) === value) return Long.fromString(value.toString())
  if (Long.isLong(value)) return value
  throw new InvalidArgumentError(`${what} must be a 64-bit integer (Long, bigint or number), not ${quoted(value)}`)
}
