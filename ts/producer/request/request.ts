import { randomUUID } from 'node:crypto'
import { noteMayBeStored } from '../../client/send/model/errors.js'
import type { RocketMQError } from '../../errors.js'
import type { AbortListener } from '../../abort-listeners.js'
import { listenToAbort, stopListening } from '../../abort-listeners.js'
import { AbortedError, ClientErrorCode, ClientStateError, TimeoutError, asRocketMQError } from '../../errors.js'
import type { ReplyWaiter } from '../../client/reply-receiver.js'
import type { Message } from '../../message/message.js'
import { withProperties } from '../../message/message.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst } from '../../message/properties.js'
import type { ResultCallback } from '../callback.js'
import type { ResultListener } from '../../client/send/model/plan.js'
import { registerWithBrokers } from '../send/register-with-brokers.js'
import type { ProducerContext } from '../send/context.js'
import type { SendCall } from '../send/arguments.js'
import type { SendCallback } from '../types.js'
import { timers } from '../../timers.js'
import { IdleMap } from '../../client/idle-map.js'

/** The first request to a topic waits for at most this share of its time until all brokers know this client. */
const HEARTBEAT_SHARE = 1 / 3

/** Called when a request completes, with an error or the reply (`client/producer/RequestCallback.java`). */
export type RequestCallback = ResultCallback<MessageExt>

type RequestArguments = Pick<SendCall, 'mq' | 'selector' | 'arg' | 'signal'> & { readonly timeoutMs: number }

/** Sends a message with these arguments and limits, and reports the outcome asynchronously. */
export type SendTo = (
  message: Message,
  to: Pick<SendCall, 'mq' | 'selector' | 'arg'>,
  limits: { timeoutMs: number; signal: AbortSignal | undefined },
  callback: SendCallback
) => void

/**
 * For requests with several replies, by their signal: a function that gets each reply, and returns true if another one
 * follows. The request completes with the last.
 */
export const interimReplies = new WeakMap<AbortSignal, (reply: MessageExt) => boolean>()

/** The requests of a producer that wait for their replies. */
export class PendingRequests {
  readonly #all = new Set<PendingRequest>()
  /** Topics whose brokers know this client, so that they can push replies to it. */
  readonly #registered = new IdleMap<true>()

  /**
   * Sends a request and waits for the reply (`impl/producer/DefaultMQProducerImpl.java#request`).
   *
   * @param args its `timeoutMs` covers both the send and the wait
   */
  start(
    context: ProducerContext,
    send: SendTo,
    message: Message,
    args: RequestArguments,
    callback: ResultListener<MessageExt>
  ): void {
    const { instance } = context
    const request = new PendingRequest(context, message.topic, args, ended => {
      this.#all.delete(ended)
      instance.awaitedReplies.delete(ended.correlationId)
    })
    this.#all.add(request)
    instance.awaitedReplies.set(request.correlationId, request)
    request.waitWith(callback)
    void this.#send(context, send, message, args, request)
  }

  /** Fails all pending requests, because no reply can arrive any more. */
  failAll(): void {
    for (const request of this.#all) {
      request.fail(new ClientStateError('the producer was shut down while a request waited for its reply'))
    }
  }

  /** `impl/producer/DefaultMQProducerImpl.java#prepareSendRequest`, then the send. */
  async #send(
    context: ProducerContext,
    send: SendTo,
    message: Message,
    args: RequestArguments,
    request: PendingRequest
  ): Promise<void> {
    try {
      if (!this.#registered.get(message.topic)) {
        await registerWithBrokers(context, message.topic, args.timeoutMs * HEARTBEAT_SHARE)
        this.#registered.set(message.topic, true)
      }
      const timeoutMs = request.leftMs()
      if (timeoutMs <= 0 || request.ended) return
      const prepared = withProperties(message, {
        [MessageConst.CORRELATION_ID]: request.correlationId,
        [MessageConst.MESSAGE_REPLY_TO_CLIENT]: context.instance.clientId,
        [MessageConst.MESSAGE_TTL]: String(args.timeoutMs)
      })
      request.progress = 'SENDING'
      send(prepared, args, { timeoutMs, signal: args.signal }, error => {
        if (error === undefined) request.progress = 'SENT'
        else request.sendFailed(error)
      })
    } catch (error) {
      request.sendFailed(asRocketMQError(error))
    }
  }
}

/**
 * One request (`client/producer/RequestResponseFuture.java`). It settles once, by its timeout at the latest; later
 * replies are dropped.
 */
class PendingRequest implements ReplyWaiter, AbortListener {
  readonly correlationId = randomUUID()
  ended = false
  /** The current phase, which a timeout error reports. */
  progress: 'GREETING' | 'SENDING' | 'SENT' = 'GREETING'
  readonly #context: ProducerContext
  readonly #topic: string
  readonly #timeoutMs: number
  readonly #signal: AbortSignal | undefined
  readonly #deadlineMs: number
  readonly #onEnd: (ended: PendingRequest) => void
  #timer: NodeJS.Timeout | undefined
  #callback: ResultListener<MessageExt> | undefined

  constructor(
    context: ProducerContext,
    topic: string,
    { timeoutMs, signal }: RequestArguments,
    onEnd: (ended: PendingRequest) => void
  ) {
    this.#context = context
    this.#topic = topic
    this.#timeoutMs = timeoutMs
    this.#signal = signal
    this.#deadlineMs = Date.now() + timeoutMs
    this.#onEnd = onEnd
  }

  waitWith(callback: ResultListener<MessageExt>): void {
    this.#callback = callback
    this.#timer = timers.setTimeout(() => this.fail(this.#timeoutError()), this.#timeoutMs)
    if (this.#signal !== undefined) listenToAbort(this.#signal, this)
  }

  leftMs(): number {
    return this.#deadlineMs - Date.now()
  }

  onReply(reply: MessageExt): void {
    if (this.#signal !== undefined && interimReplies.get(this.#signal)?.(reply) === true) return
    this.#end(undefined, reply)
  }

  sendFailed(error: RocketMQError): void {
    this.#end(error, undefined)
  }

  /** Ends the wait, while the send may still be in flight. */
  fail(error: RocketMQError): void {
    noteMayBeStored(error, this.progress !== 'GREETING')
    this.#end(error, undefined)
  }

  /** The signal fired. */
  handleAbort(): void {
    this.fail(new AbortedError(`the request to topic ${this.#topic}`, this.#signal!))
  }

  #end(error: RocketMQError | undefined, reply: MessageExt | undefined): void {
    if (this.ended) return
    this.ended = true
    timers.clearTimeout(this.#timer)
    if (this.#signal !== undefined) stopListening(this.#signal, this)
    this.#onEnd(this)
    this.#callback!.notify(error, reply)
  }

  /** Distinguishes a missing reply from a request that was not sent (`DefaultMQProducerImpl.java#waitResponse`). */
  #timeoutError(): TimeoutError {
    const what = `the request to topic ${this.#topic}`
    const within = `within ${this.#timeoutMs} ms`
    if (this.progress === 'SENT') {
      return new TimeoutError(
        `${what} was sent, but got no reply ${within}: no consumer received it, or the consumer was too slow or failed to reply`,
        this.#timeoutMs,
        { clientErrorCode: ClientErrorCode.REQUEST_TIMEOUT_EXCEPTION }
      )
    }
    return new TimeoutError(`${what} ${this.#hindrance(within)}`, this.#timeoutMs)
  }

  /** Why the send was not confirmed. */
  #hindrance(within: string): string {
    const { table, instance } = this.#context
    if (table.get(this.#topic) === undefined) {
      return `was not sent: it found no route ${within}: ${instance.nameServerApi.awaited}`
    }
    if (this.progress === 'GREETING')
      return `was not sent: its route and the brokers' heartbeats did not come ${within}`
    return (
      `failed to be sent: no broker acknowledged it ${within}, so it may or may not be stored; check that the brokers of the ` +
      'topic are running and reachable, or raise timeoutMs'
    )
  }
}
