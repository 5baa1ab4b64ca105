import Long from 'long'
import { ClientStateError, InvalidArgumentError, NotSupportedError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { StoredOffset } from '../config/offset-storage.js'
import type { HeldMessages } from '../queues/arrivals.js'
import type { CallContext } from './call-signals.js'
import { queueOf } from './consume-directly.js'
import type { Failure, Failures } from './failures.js'
import { CONCURRENT_FIELDS, ORDERLY_FIELDS, refuseFields } from './types.js'
import type { Part, Source } from './worker.js'

/** The context of one call of a batch handler. */
export interface BatchContext {
  /**
   * Fires when the shutdown starts, or halfway through its limit for a call that starts during the shutdown. Pass it
   * to operations that should be cancelled then.
   */
  readonly signal: AbortSignal
  /** Fires with a `ConsumeTimeoutError` when this call exceeds `consumeTimeout`. */
  readonly timeoutSignal: AbortSignal
  /**
   * Fails one message, which is retried later. With a `NonRetryableError` it becomes a dead letter at once. The other
   * messages are acknowledged when the handler returns.
   *
   * @throws InvalidArgumentError if the message is not one of this batch
   * @throws ClientStateError if the call has ended
   */
  readonly fail: (message: MessageExt, error?: unknown) => void
  /**
   * For each queue of the batch, the offset that the group reaches if the handler returns now. It does not pass a
   * failed message, or one that another call has not finished. Store it with your rows, and return it from the option
   * `offsetStore`.
   *
   * @throws NotSupportedError in POP mode, which has no offsets
   */
  readonly offsets: () => StoredOffset[]
  /**
   * The queue in which a message has its `queueOffset`. A retry or a replayed dead letter has its first `topic`, but
   * comes from the group's retry queue.
   */
  readonly queueOf: (message: MessageExt) => MessageQueue
}

/** What a service and a batch handler share during one call. */
class BatchCall {
  failures: Map<MessageExt, Failure> | undefined
  hasEnded = false
  #queues: ReadonlyMap<MessageExt, MessageQueue> | undefined

  /** @param parts none if an administrator has sent the message */
  constructor(readonly parts: readonly Part<Source>[]) {}

  queueOf(message: MessageExt): MessageQueue {
    this.#queues ??= new Map(
      this.parts.flatMap(({ source, messages }) => messages.map(each => [each, source.processQueue.userQueue] as const))
    )
    return this.#queues.get(message) ?? queueOf(message)
  }

  offsets(): StoredOffset[] {
    const finished = new Map<HeldMessages, Set<number>>()
    for (const { source, messages } of this.parts) {
      const offsets = finished.getOrInsertComputed(source.processQueue, () => new Set())
      for (const message of messages) if (this.failures?.has(message) !== true) offsets.add(message.queueOffsetNumber)
    }
    return Array.from(finished, ([queue, offsets]) => {
      if (queue.offsetWithout === undefined) throw noOffsets(queue)
      return { messageQueue: queue.userQueue, offset: Long.fromNumber(queue.offsetWithout(offsets)) }
    })
  }
}

/**
 * Under this key, the context that the service has made has its batch. A WeakMap would keep the messages and their
 * values until the next full collection.
 */
const BATCH = Symbol('batch')

type Call = CallContext & { [BATCH]?: BatchCall }

export function beginBatch(call: Call, parts: readonly Part<Source>[]): void {
  call[BATCH] = new BatchCall(parts)
}

/** Returns the messages that the handler has failed, if any. */
export function endBatch(call: Call): Failures | undefined {
  const batch = call[BATCH]
  if (batch !== undefined) batch.hasEnded = true
  return batch?.failures
}

export function hasFailedSome(call: Call): boolean {
  return call[BATCH]?.failures !== undefined
}

const BATCH_PROTOTYPE = refuseFields(
  {},
  [...CONCURRENT_FIELDS, ...ORDERLY_FIELDS],
  'a batch handler: use context.fail()'
)

/** Its methods need no `this`, so that a handler can destructure them. */
export function batchContextOf(call: Call, messages: readonly MessageExt[]): BatchContext {
  const batch = (call[BATCH] ??= new BatchCall([]))
  let members: ReadonlySet<MessageExt> | undefined
  const context: BatchContext = {
    signal: call.signal,
    timeoutSignal: call.timeoutSignal,
    fail(message, error = new Error('the batch handler has failed the message')) {
      members ??= new Set(messages)
      if (!members.has(message)) {
        throw new InvalidArgumentError('fail() takes one message of this batch; pass the object itself, not a copy')
      }
      if (batch.hasEnded) {
        throw new ClientStateError(`fail() came after the handler of ${message.toString()} had ended; await that work`)
      }
      batch.failures ??= new Map()
      batch.failures.set(message, { error: toError(error), isShared: false })
    },
    offsets: () => batch.offsets(),
    queueOf: message => batch.queueOf(message)
  }
  return Object.assign(Object.create(BATCH_PROTOTYPE), context)
}

function noOffsets({ userQueue }: HeldMessages): Error {
  return new NotSupportedError(
    `a batch of topic ${userQueue.topic} has no offsets in POP mode; use consumeMode 'PULL', or a unique key in your table`
  )
}
