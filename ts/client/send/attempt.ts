import { listenToAbort, stopListening } from '../../abort-listeners.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { type UnusualFields, sendRequest } from '../../remoting/send-header.js'
import { ALL_ENTRIES, type RemotingRequest, type RequestWaiter } from '../../remoting/types.js'
import type { AutoList } from './auto-lists.js'
import { MESSAGE_OVERHEAD_BYTES } from './back-pressure.js'
import { mayBeListed } from './content.js'
import type { BrokerBatcher } from './broker-batcher.js'
import { outcomeOf } from './response.js'
import type { Send } from './send.js'
import type { Sender } from './sender.js'
import type { SendContent } from './types.js'
import type { TransferOutcome } from './window.js'

/** One attempt of a send with state of its own. */
export interface Attempt {
  readonly mq: MessageQueue
  /** Of the master. */
  readonly address: string
  readonly content: SendContent
  readonly isBulk: boolean
  readonly signal: AbortSignal | undefined
  readonly unusual: UnusualFields | undefined
  /** Of the whole send, if this attempt has all the time that is left of it. */
  readonly timeoutMs: number | undefined
  readonly requestMs: number
  /** Whether any queue of the broker will do. */
  readonly mayMove: boolean
}

/** Whether RPC hooks have to see an attempt by itself, or an entry has no room for its fields. */
export function needsOwnRequest(
  { instance }: Sender,
  content: SendContent,
  unusual: UnusualFields | undefined
): boolean {
  return unusual !== undefined || content.reply || (instance.remoting.hasHooks && !mayBeListed(content))
}

/**
 * Writes an attempt into the batch for its broker, unless it {@link needsOwnRequest}.
 *
 * @param send gets the outcome; undefined for a one-way send
 * @returns the automatic list that it has become a part of
 * @throws ClientStateError when the connections are closed, and what an RPC hook throws
 */
export function transmit(sender: Sender, send: Send | undefined, attempt: Attempt): AutoList | undefined {
  const { mq, address, isBulk, timeoutMs, requestMs, mayMove } = attempt
  const content = attempt.content.batch ? sender.listHeaders.fit(address, attempt.content) : attempt.content
  const batcher = sender.batcherOf(sender.table.brokerNameOf(mq))
  const escapesHooks =
    sender.instance.remoting.hasHooks && (send === undefined || !batcher.isListed(address, mq, content))
  if (escapesHooks || needsOwnRequest(sender, content, attempt.unusual)) {
    sendAlone(sender, batcher, send, { ...attempt, content })
    return undefined
  }
  if (send === undefined) {
    batcher.writeOneway(address, mq, content)
    return undefined
  }
  const terms = { address, timeoutMs: timeoutMs ?? requestMs, requestMs, isBulk, hasAllTime: timeoutMs !== undefined }
  const slot = batcher.write(terms, mq, mayMove, content)
  const { list } = slot
  slot.signal = attempt.signal
  slot.recipient = send
  batcher.commit(slot)
  return list
}

/** Whether {@link transmit} would write an attempt with a fixed queue and all its time into this list. */
export function wouldJoin(
  batcher: BrokerBatcher,
  list: AutoList,
  content: SendContent,
  address: string,
  timeoutMs: number,
  isBulk: boolean
): boolean {
  return batcher.wouldAddTo(list, { address, timeoutMs, requestMs: timeoutMs, isBulk, hasAllTime: true }, content)
}

function sendAlone(sender: Sender, batcher: BrokerBatcher, send: Send | undefined, attempt: Attempt): void {
  const { instance, table, sendQueues } = sender
  const { mq, address, content, isBulk, unusual, requestMs, mayMove } = attempt
  batcher.submitListsFor(mq)
  // The broker checks no number of a one-way send or a reply.
  const sequence = send === undefined || mayMove || content.reply ? undefined : sendQueues.of(mq).sequence
  const series = sequence?.next(instance.features.of(address), isBulk) || undefined
  const more = { ...unusual, series, timeoutMs: send && requestMs }
  const request = sendRequest(batcher.header, table.wireQueue(mq), content, more)
  const window = instance.windows.of(address)
  const transfer = window.begin(content.bodyBytes + MESSAGE_OVERHEAD_BYTES)
  const onEnd = (outcome: TransferOutcome): void => window.end(transfer, outcome)
  const own = { to: instance.sendAddress(address), batcher, request, onEnd }
  try {
    if (send === undefined) submitOneway(sender, own)
    else submit(sender, own, send, attempt)
  } catch (error) {
    onEnd('lost')
    throw error
  }
  sequence?.advance()
}

interface OwnRequest {
  readonly to: string
  readonly batcher: BrokerBatcher
  readonly request: RemotingRequest
  readonly onEnd: (outcome: TransferOutcome) => void
}

function submit(sender: Sender, { to, batcher, request, onEnd }: OwnRequest, send: Send, attempt: Attempt): void {
  const { remoting } = sender.instance
  const { signal, isBulk, requestMs } = attempt
  const listener = { handleAbort: () => remoting.withdraw(to, token, ALL_ENTRIES) }
  const end = (outcome: TransferOutcome): void => {
    if (signal !== undefined) stopListening(signal, listener)
    onEnd(outcome)
  }
  const waiter: RequestWaiter = {
    isEnded: true,
    hasIdleTimeout: isBulk,
    onResponse(_entry, response) {
      end(outcomeOf(response))
      send.onResponse(response)
    },
    onFailed(_entry, error) {
      end('lost')
      send.onFailed(error)
    }
  }
  const token = remoting.request(to, request, requestMs, waiter, batcher.template)
  if (signal !== undefined) listenToAbort(signal, listener)
}

function submitOneway(sender: Sender, { to, batcher, request, onEnd }: OwnRequest): void {
  const { backPressure } = sender
  const bytes = request.body!.length
  const end = (outcome: TransferOutcome): void => {
    onEnd(outcome)
    backPressure.countUnwritten(-1, -bytes)
  }
  const waiter: RequestWaiter = {
    isEnded: true,
    onWritten: () => end('written'),
    onFailed(_entry, error) {
      sender.droppedOneways.add(1, batcher.header.brokerName, error)
      end('lost')
    }
  }
  sender.onewayAddresses.add(to)
  sender.instance.remoting.invokeOneway(to, request, waiter, batcher.template)
  backPressure.countUnwritten(1, bytes)
}
