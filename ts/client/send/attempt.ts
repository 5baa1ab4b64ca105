import type { RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { type UnusualFields, sendRequest } from '../../remoting/send-header.js'
import type { RemotingCommand, RemotingRequest, RequestWaiter } from '../../remoting/types.js'
import { listFor } from './content.js'
import type { Outlet } from './outlet.js'
import type { Send } from './send.js'
import type { Sender } from './sender.js'
import type { SendContent } from './types.js'

/** One attempt of a send with state of its own. */
export interface Attempt {
  readonly mq: MessageQueue
  /** Of the master. */
  readonly address: string
  readonly content: SendContent
  readonly series: number | undefined
  readonly unusual: UnusualFields | undefined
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
  return unusual !== undefined || content.reply || (instance.remoting.hasHooks && content.labels === undefined)
}

/**
 * Writes an attempt into the batch for its broker, unless it {@link needsOwnRequest}.
 *
 * @param send gets the outcome; undefined for a one-way send
 * @throws ClientStateError when the connections are closed, and what an RPC hook throws
 */
export function transmit(sender: Sender, send: Send | undefined, attempt: Attempt): void {
  const { mq, address, series, requestMs, mayMove } = attempt
  const content = attempt.content.batch
    ? listFor(sender.instance.features.of(address), attempt.content)
    : attempt.content
  const outlet = sender.outletOf(sender.table.brokerNameOf(mq))
  if (needsOwnRequest(sender, content, attempt.unusual)) return sendAlone(sender, outlet, send, { ...attempt, content })
  if (send === undefined) return outlet.writeOneway(address, mq, content)
  const slot = outlet.write(address, requestMs, requestMs, mq, mayMove, content, series)
  slot.recipient = send
  outlet.commit(slot)
}

function sendAlone(sender: Sender, outlet: Outlet, send: Send | undefined, attempt: Attempt): void {
  const { instance, table } = sender
  const { mq, content, series, unusual, requestMs } = attempt
  const to = instance.sendAddress(attempt.address)
  outlet.submitListsFor(mq)
  const more = { ...unusual, series, timeoutMs: send && requestMs }
  const request = sendRequest(outlet.header, table.wireQueue(mq), content, more)
  if (send === undefined) return sendOneway(sender, to, outlet, request)
  const waiter = {
    isEnded: true,
    onResponse: (_entry: number, response: RemotingCommand) => send.onResponse(response),
    onFailed: (_entry: number, error: RocketMQError) => send.onFailed(error)
  }
  instance.remoting.request(to, request, requestMs, waiter, outlet.template)
}

function sendOneway(sender: Sender, to: string, outlet: Outlet, request: RemotingRequest): void {
  const { backPressure } = sender
  const bytes = request.body!.length
  const release = (): void => backPressure.countUnwritten(-1, -bytes)
  const waiter: RequestWaiter = {
    isEnded: true,
    onWritten: release,
    onFailed(_entry, error) {
      sender.onewaysDropped(1, outlet.header.brokerName, error)
      release()
    }
  }
  sender.onewayAddresses.add(to)
  sender.instance.remoting.invokeOneway(to, request, waiter, outlet.template)
  backPressure.countUnwritten(1, bytes)
}
