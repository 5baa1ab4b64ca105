import { golden } from '../golden.js'

/** Where the queue offset lies in a record. */
const QUEUE_OFFSET_AT = 20
const RECONSUME_TIMES_AT = 72

/** Apache's golden record with these queue offsets, one after the other, as an answer to a pull brings them. */
export function recordsAt(offsets: readonly number[], name = 'v1'): Buffer {
  return Buffer.concat(
    offsets.map(offset => {
      const record = Buffer.from(golden('records.txt', name), 'hex')
      record.writeBigInt64BE(BigInt(offset), QUEUE_OFFSET_AT)
      return record
    })
  )
}

/** One such record that has never failed. */
export function firstDeliveryAt(offset: number): Buffer {
  const record = recordsAt([offset])
  record.writeInt32BE(0, RECONSUME_TIMES_AT)
  return record
}

/** One such record with WAIT=false, as brokers mark a retry. That replaces its keys, which are as long. */
export function retryAt(offset: number): Buffer {
  const record = recordsAt([offset])
  record.write('WAIT\u0001false', record.indexOf('KEYS\u0001k1 k2'))
  return record
}

/** The whole numbers from `first`, `count` of them. */
export function range(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => first + index)
}
