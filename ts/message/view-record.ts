import { ProtocolError, addonError } from '../errors.js'
import { decodePulledBody } from '../native.js'
import type { ReceivedFrom } from './message-ext.js'
import { MessageExt } from './message-ext.js'
import { isReadable } from './sys-flag.js'

/** The limit of a decompressed body: sixteen times a broker's default maximum message size. */
const MAX_BODY_BYTES = 64 * 1024 * 1024

type Origin = Pick<ReceivedFrom, 'brokerName' | 'transactionCheck'>

/**
 * A single message that did not come from a pull, with its body decompressed.
 *
 * @param record one record in the layout of the commit log
 * @throws ProtocolError if the record is malformed, or its body cannot be decompressed
 */
export function viewRecord(record: Buffer, from: Origin): MessageExt {
  const message = viewFirst(inflateRecords(record), from)
  if (!isReadable(message)) throw new ProtocolError(`the body of ${message.toString()} cannot be decompressed`)
  return message
}

/** As {@link viewRecord}, but leaves the body compressed. */
export function viewStoredRecord(record: Buffer, from: Origin): MessageExt {
  return viewFirst(viewableRecords(record), from)
}

/** The first of some records that the addon has validated or made. Its body stays as it is. */
export function viewFirst(validated: Buffer, from: Origin): MessageExt {
  if (validated.length === 0) throw new ProtocolError('the response contains no message')
  const unknown = { offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }
  return new MessageExt(validated, 0, { ...unknown, ...from })
}

/**
 * Validates concatenated records and decompresses their bodies. A body that cannot be decompressed stays as it is stored.
 * If nothing changes, the result is the given buffer.
 *
 * @param enoughBytes the result ends with the record with which it reaches this size
 * @throws ProtocolError if a record is malformed
 */
export function inflateRecords(records: Buffer, enoughBytes?: number): Buffer {
  return decoded(records, MAX_BODY_BYTES, enoughBytes)
}

/** As {@link inflateRecords}, and says whether the result has all records. None of them may wrap a batch. */
export function inflateWithin(records: Buffer, enoughBytes: number): { records: Buffer; isComplete: boolean } {
  const inflated = inflateRecords(records, enoughBytes)
  return { records: inflated, isComplete: inflated.length < enoughBytes || countOf(inflated) === countOf(records) }
}

/**
 * Validates concatenated records, and leaves their bodies compressed. @throws ProtocolError if a record is malformed
 */
export function viewableRecords(records: Buffer): Buffer {
  return decoded(records, 0, undefined)
}

/** Each record begins with its length. The ones behind those that were inflated are not validated yet. */
function countOf(records: Buffer): number {
  let count = 0
  for (let at = 0; at + 4 <= records.length; at += Math.max(4, records.readUInt32BE(at))) count++
  return count
}

function decoded(records: Buffer, maxBodyBytes: number, enoughBytes: number | undefined): Buffer {
  try {
    return decodePulledBody(records, undefined, maxBodyBytes, enoughBytes) ?? records
  } catch (error) {
    throw addonError(ProtocolError, error)
  }
}
