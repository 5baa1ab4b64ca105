import type { ErrorReporter } from '../diagnostics.js'
import { ProtocolError, toError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import { MessageConst } from '../message/properties.js'
import { viewRecord, viewStoredRecord } from '../message/view-record.js'
import type { RemotingCommand, RemotingResponse } from '../remoting/types.js'

/**
 * A broker's request for the outcome of a transaction
 * (`remoting/protocol/header/CheckTransactionStateRequestHeader.java`).
 */
export interface TransactionCheck {
  /** The requesting broker, `host:port`. */
  readonly address: string
  /** The same in all checks of one transaction by this broker. */
  readonly key: string
  /** The producer group that is named in the half message. */
  readonly producerGroup: string
  /** The half message as it is stored, in memory of its own, because a check may wait for long. */
  readonly record: Buffer
  /** Where the half message is now: each check moves it. */
  readonly tranStateTableOffset: string
  readonly commitLogOffset: string
  readonly transactionId: string | undefined
  readonly bname: string | undefined
}

/** Handles the checks of one producer group; returns immediately. */
export type TransactionCheckHandler = (check: TransactionCheck) => void

/**
 * CHECK_TRANSACTION_STATE (39): hands the check to the producer of the group that is named in the half message
 * (`impl/ClientRemotingProcessor.java#checkTransactionState`). The broker expects no response; it gets the state
 * through END_TRANSACTION, or checks again.
 *
 * @param handlers by producer group
 */
export function receiveTransactionCheck(
  handlers: ReadonlyMap<string, TransactionCheckHandler>,
  report: ErrorReporter,
  address: string,
  request: RemotingCommand
): RemotingResponse {
  try {
    const check = decodeCheck(address, request)
    // If this client has no producer of the group, another member responds to a later check.
    handlers.get(check.producerGroup)?.(check)
  } catch (error) {
    report(toError(error), `the check of a transaction by ${address}`)
  }
  return { code: 0 }
}

/** @throws ProtocolError if the body cannot be decompressed */
export function halfMessageOf({ record, bname }: TransactionCheck): MessageExt {
  return viewRecord(record, { brokerName: bname ?? '', transactionCheck: true })
}

function decodeCheck(address: string, { extFields, body }: RemotingCommand): TransactionCheck {
  const { tranStateTableOffset, commitLogOffset, transactionId, bname } = extFields
  if (tranStateTableOffset === undefined || commitLogOffset === undefined) {
    throw new ProtocolError(`${address} sent a transaction check without tranStateTableOffset or commitLogOffset`)
  }
  const message = viewStoredRecord(body, { brokerName: bname ?? '' })
  // A retried send can store two half messages with one id. Our broker tells them apart by their first offsets.
  const key = `${address} ${message.msgId} ${message.getProperty('TRAN_PREPARED_QUEUE_OFFSET') ?? ''}`
  const producerGroup = message.getProperty(MessageConst.PRODUCER_GROUP) ?? ''
  // The body is a view of what the socket has received, and a small `Buffer.from()` would be one of a shared pool.
  const record = Buffer.allocUnsafeSlow(body.length)
  body.copy(record)
  return { address, key, producerGroup, record, tranStateTableOffset, commitLogOffset, transactionId, bname }
}
