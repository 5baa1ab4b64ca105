/** The attempts that cannot be in a batch. */
import { listenToAbort, stopListening } from '../../abort-listeners.js'
import { type UnusualFields, sendRequest } from '../../remoting/send-header.js'
import { ALL_ENTRIES, type RemotingRequest, type RequestWaiter } from '../../remoting/types.js'
import { type Features, takesReplyEntries } from '../broker-features.js'
import { MESSAGE_OVERHEAD_BYTES } from './back-pressure.js'
import type { Attempt } from './batch.js'
import type { BrokerBatcher } from './broker-batcher.js'
import { type SendContent, mayBeListed } from './content.js'
import { outcomeOf } from './response.js'
import type { Send } from './send.js'
import type { Sender } from './sender.js'
import type { TransferOutcome } from './window.js'

/**
 * Whether RPC hooks have to see an attempt by itself, or an entry has no room for its fields.
 *
 * @param features those of its master, if they are known
 */
export function needsOwnRequest(
  { instance }: Sender,
  content: SendContent,
  unusual: UnusualFields | undefined,
  features?: Features
): boolean {
  if (content.reply && !takesReplyEntries(features)) return true
  return unusual !== undefined || (instance.remoting.hasHooks && !mayBeListed(content))
}

/**
 * Sends an attempt as a request of its own, in order with the batches.
 *
 * @param send gets the outcome; undefined for a one-way send
 * @throws ClientStateError when the connections are closed, and what an RPC hook throws
 */
export function sendAlone(
  sender: Sender,
  send: Send | undefined,
  attempt: Attempt,
  unusual: UnusualFields | undefined
): void {
  const { instance, table } = sender
  const { content, destination, requestMs } = attempt
  const { batcher, queue } = destination
  batcher.lists.submitBefore(queue)
  const { address, features, window } = batcher.master
  // The broker checks no number of a one-way send or a reply.
  const sequence = send === undefined || destination.mayMove || content.reply ? undefined : queue.sequence
  const more = {
    ...unusual,
    series: sequence?.next(features, attempt.plan.bulk !== undefined) || undefined,
    timeoutMs: send && requestMs
  }
  const request = sendRequest(batcher.header, table.wireQueue(destination.mq!), content, more)
  const transfer = window.begin(content.bodyBytes + MESSAGE_OVERHEAD_BYTES)
  const onEnd = (outcome: TransferOutcome): void => window.end(transfer, outcome)
  const own = { to: instance.sendAddress(address!), batcher, request, onEnd }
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
  const { plan, mode, requestMs } = attempt
  const signal = mode === 'oneway' ? undefined : plan.signal
  const listener = { handleAbort: () => remoting.withdraw(to, token, ALL_ENTRIES) }
  const end = (outcome: TransferOutcome): void => {
    if (signal !== undefined) stopListening(signal, listener)
    onEnd(outcome)
  }
  const waiter: RequestWaiter = {
    isEnded: true,
    hasIdleTimeout: plan.bulk !== undefined,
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
