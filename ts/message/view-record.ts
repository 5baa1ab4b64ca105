import { ProtocolError, addonError } from '../errors.js'
import { decodePulledBody } from '../native.js'
import type { ReceivedFrom } from './message-ext.js'
import { MessageExt } from './message-ext.js'

/** Largest body that is inflated: what a broker takes by default, sixteen times. */
const MAX_BODY_BYTES = 64 * 1024 * 1024

/**
 * A message that came alone and not by a pull, its body inflated.
 *
 * @param record one record in the layout of the commit log
 * @throws ProtocolError if the record is malformed
 */
export function viewRecord(record: Buffer, from: Pick<ReceivedFrom, 'brokerName' | 'transactionCheck'>): MessageExt {
  const inflated = inflateRecords(record)
  if (inflated.length === 0) throw new ProtocolError('the response contains no message')
  const unknown = { offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }
  return new MessageExt(inflated, 0, { ...unknown, ...from })
}

/**
 * Validates concatenated records and decompresses their bodies. A body that cannot be decompressed stays as it is stored.
 *
 * @throws ProtocolError if a record is malformed
 */
export function inflateRecords(records: Buffer): Buffer {
  try {
    return decodePulledBody(records, undefined, MAX_BODY_BYTES)
  } catch (error) {
    throw addonError(ProtocolError, error)
  }
}
