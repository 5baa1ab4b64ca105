import { MessageSysFlag } from '../../message/sys-flag.js'
import type { Message } from '../../message/message.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { SendResult } from '../../client/send/model/result.js'

/** The outcome of a local transaction (`client/producer/LocalTransactionState.java`). */
export const LocalTransactionState = {
  /** The broker delivers the message. */
  COMMIT_MESSAGE: 'COMMIT_MESSAGE',
  /** The broker drops the message. */
  ROLLBACK_MESSAGE: 'ROLLBACK_MESSAGE',
  /** The outcome is not known yet, and the broker checks later. This is Apache's spelling; prefer `UNKNOWN`. */
  UNKNOW: 'UNKNOW',
  /** The outcome is not known yet, and the broker checks later. This is the preferred spelling of `UNKNOW`. */
  UNKNOWN: 'UNKNOW'
} as const
/** One of {@link LocalTransactionState}. */
export type LocalTransactionState = (typeof LocalTransactionState)[keyof typeof LocalTransactionState]

/** The result of a local transaction. `'UNKNOWN'` and no value both mean `UNKNOW`. */
export type LocalTransactionOutcome = LocalTransactionState | 'UNKNOWN' | undefined | void

/**
 * Runs a local transaction after its half message is stored. `message.transactionId` is set.
 *
 * @typeParam Result the outcome, a promise of it, or either
 */
export type ExecuteLocalTransaction<
  A = unknown,
  Result = LocalTransactionOutcome | Promise<LocalTransactionOutcome>
> = (message: Message, arg: A) => Result

/**
 * Runs and checks the local transactions of a producer group (`client/producer/TransactionListener.java`). In
 * TypeScript, if one function is synchronous and the other `async`, return `LocalTransactionState.COMMIT_MESSAGE`
 * rather than a string literal.
 *
 * @typeParam Result the outcome, a promise of it, or either
 */
export interface TransactionListener<A = unknown, Result = LocalTransactionOutcome | Promise<LocalTransactionOutcome>> {
  /** Runs the local transaction of a send that passes no function. If it throws, the send rejects. */
  executeLocalTransaction?: ExecuteLocalTransaction<A, Result>
  /**
   * Returns the outcome of a transaction that the broker has no result for. Another producer of the group may have
   * started it and crashed, so look it up in your database by `message.transactionId` or the keys. If it throws, the
   * error goes to `onError` and the broker checks again. A call that takes longer than 30 seconds, or than the broker's
   * interval, no longer holds up other checks, and may be repeated while it runs.
   */
  checkLocalTransaction(message: MessageExt): Result
}

/** The argument that can be passed to a listener's local transaction: anything but a function. */
export type TransactionArgument =
  | string
  | number
  | bigint
  | boolean
  | symbol
  | null
  | undefined
  // Of all objects only functions have this; a function would be taken for the local transaction.
  | ((object | { readonly [name: string]: unknown }) & { readonly [Symbol.hasInstance]?: never })

/** The result of a transactional send (`client/producer/TransactionSendResult.java`). */
export interface TransactionSendResult extends SendResult {
  /** The outcome that was sent to the broker. */
  readonly localTransactionState: LocalTransactionState
  /** @deprecated Always undefined: the send rejects with the error of its local transaction. */
  readonly localTransactionError: Error | undefined
}

/** The END_TRANSACTION code of a state (`common/sysflag/MessageSysFlag.java`). */
export function commitOrRollback(state: LocalTransactionState): number {
  switch (state) {
    case LocalTransactionState.COMMIT_MESSAGE:
      return MessageSysFlag.TRANSACTION_COMMIT
    case LocalTransactionState.ROLLBACK_MESSAGE:
      return MessageSysFlag.TRANSACTION_ROLLBACK
    default:
      return 0
  }
}
