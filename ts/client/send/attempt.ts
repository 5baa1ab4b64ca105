import type { RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { type UnusualFields, sendRequest } from '../../remoting/send-header.js'
import type { RemotingCommand, RemotingRequest } from '../../remoting/types.js'
import { batchFor4x } from './content.js'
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
}

/**
 * Writes an attempt into the batch for its broker. It is a request of its own only if RPC hooks have to see it, or an
 * entry has no room for its fields.
 *
 * @param send gets the outcome; undefined for a one-way send
 * @throws ClientStateError when the connections are closed, and what an RPC hook throws
 */
export function transmit(sender: Sender, send: Send | undefined, attempt: Attempt): void {
  const { instance, table } = sender
  const { mq, address, series, unusual } = attempt
  const isBatchFor4x = attempt.content.batch && instance.features.of(address)?.isBefore5 === true
  const content = isBatchFor4x ? batchFor4x(attempt.content) : attempt.content
  const requestMs = send === undefined ? 0 : attempt.requestMs
  const outlet = sender.outletOf(table.brokerNameOf(mq))
  const to = instance.sendAddress(address)
  if (send === undefined) sender.onewayAddresses.add(to)
  if (unusual === undefined && !content.reply && !instance.remoting.hasHooks) {
    return outlet.write(address, requestMs, requestMs, mq, content, series, send, 0)
  }
  const more = { ...unusual, series, timeoutMs: requestMs || undefined }
  const request = sendRequest(outlet.header, table.wireQueue(mq), content, more)
  if (send === undefined) return sendOneway(sender, to, outlet.header.brokerName, request)
  instance.remoting.request(to, request, requestMs, {
    isEnded: true,
    onResponse: (_entry: number, response: RemotingCommand) => send.onResponse(response),
    onFailed: (_entry: number, error: RocketMQError) => send.onFailed(error)
  })
}

function sendOneway(sender: Sender, to: string, brokerName: string, request: RemotingRequest): void {
  const { backPressure } = sender
  const bytes = request.body!.length
  const release = (): void => backPressure.countUnwritten(-1, -bytes)
  sender.instance.remoting.invokeOneway(to, request, {
    isEnded: true,
    onWritten: release,
    onFailed(_entry, error) {
      sender.onewaysDropped(1, brokerName, error)
      release()
    }
  })
  backPressure.countUnwritten(1, bytes)
}
