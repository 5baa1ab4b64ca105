import { AbortedError, InvalidArgumentError } from '../../errors.js'
import type { Message } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { Accumulator } from '../batch/accumulator.js'
import type { BackPressure } from './back-pressure.js'
import type { ResultListener } from '../callback.js'
import { batchChooser, chooser, wrongTopic } from './choose-queue.js'
import type { CommunicationMode } from '../hooks.js'
import type { ChooseQueue, Sender } from './sender.js'
import { PendingSend } from './pending-send.js'
import type { SendArguments } from './arguments.js'
import type { SendContent, Sendable } from './content.js'
import { batchAsOne, batchContent, checkedMessages, isList, messageContent, toMessage } from './content.js'
import type { SendEvent } from './event.js'
import { newSendEvent, sendTracing, traceOneway, traceSend } from './event.js'
import { JobFields, hasJobFields } from './job-fields.js'
import { SendObserver } from './observer.js'
import type { SendResult } from '../types.js'

/**
 * Turns a running producer's input into a {@link PendingSend}: a single message, an explicit batch, or a batch built by
 * the {@link Accumulator}.
 */
export class Sending<Body> {
  readonly jobFields: JobFields
  readonly #backPressure: BackPressure
  readonly #accumulator: Accumulator | undefined
  #inFlight = 0
  #onIdle: (() => void) | undefined

  /** @param context its `sendEnded` must call {@link ended} */
  constructor(
    readonly context: Sender,
    backPressure: BackPressure
  ) {
    this.jobFields = new JobFields(context)
    this.#backPressure = backPressure
    if (context.config.autoBatch) this.#accumulator = this.#newAccumulator()
  }

  /** Sends one message, or several as one batch. Returns a promise if there is no callback. */
  send(given: Sendable<Body> | readonly Sendable<Body>[], args: SendArguments): Promise<SendResult> | undefined {
    if (sendTracing.active) return this.#tracedSend(given, args)
    return this.#send(given, args, false, undefined) as Promise<SendResult> | undefined
  }

  /** Sends one message without waiting for a response. */
  sendOneway(given: Sendable<Body>, args: SendArguments): Promise<unknown> {
    return sendTracing.active ? this.#tracedOneway(given, args) : this.#send(given, args, true, undefined)!
  }

  /** Called when a send succeeds or fails. */
  ended(send: PendingSend): void {
    this.#backPressure.ended(send)
    this.#leave()
  }

  /** Makes {@link drained} wait for work that sends one request after another. */
  during<T>(work: Promise<T>): Promise<T> {
    this.#inFlight++
    return work.finally(() => this.#leave())
  }

  #leave(): void {
    if (--this.#inFlight === 0) this.#onIdle?.()
  }

  /** Flushes open batches, stops waiting for unavailable brokers, and resolves once no send is in flight. */
  async drained(): Promise<void> {
    this.#accumulator?.flush()
    this.context.waiting.end()
    if (this.#inFlight > 0) await new Promise<void>(resolve => (this.#onIdle = resolve))
  }

  /** The promise resolves to the result, or to undefined for a one-way send. */
  #send(
    given: Sendable<Body> | readonly Sendable<Body>[],
    args: SendArguments,
    oneway: boolean,
    event: SendEvent | undefined
  ): Promise<SendResult | undefined> | undefined {
    const { context } = this
    const { config, hooks } = context
    const { signal, callback } = args
    const mq = args.mq === undefined ? undefined : context.table.userQueue(args.mq)
    const nowMs = Date.now()
    let message = isList(given) ? undefined : toMessage(given, config.serializer)
    let keepsPriority: Promise<boolean> | undefined
    if (message !== undefined && hasJobFields(message)) {
      message = this.jobFields.forMessage(message, args)
      keepsPriority = this.jobFields.undecided([message])
    }
    if (message !== undefined) keepsPriority ??= this.jobFields.behindUndecided(message.topic)
    const topic = message === undefined ? '' : context.table.userTopic(message.topic)
    const choose =
      message === undefined ? batchChooser(args, given as readonly Sendable<Body>[]) : chooser(args, message, topic)
    const accumulator = keepsPriority === undefined ? this.#accumulator : undefined
    // Hooks see each message, so auto-batching is off when there are any.
    // Under back-pressure a batch would overtake the sends that wait.
    if (accumulator !== undefined && message !== undefined && !oneway && !hooks.any && !this.#backPressure.full) {
      // If the route is unknown, an individual send looks it up.
      const info = context.table.get(message.topic)
      const needsRoute = choose !== undefined || message.deduplicationId !== undefined
      if (accumulator.accepts(message, args) && (info !== undefined || !needsRoute)) {
        const chosen = choose === undefined ? mq : choose(info!.messageQueues, info!)
        if (chosen !== undefined && chosen.topic !== topic) throw wrongTopic(chosen, topic)
        return accumulator.send(message, nowMs, info, chosen, args)
      }
    }
    let content: SendContent
    if (message === undefined) {
      let messages: readonly Message[] = checkedMessages(given as readonly Sendable<Body>[], config)
      if (messages.some(hasJobFields)) {
        messages = this.jobFields.forList(messages, args)
        keepsPriority = this.jobFields.undecided(messages)
      }
      keepsPriority ??= this.jobFields.behindUndecided(messages[0]!.topic)
      content = batchContent(messages, config, nowMs)
    } else content = this.#messageContent(message, nowMs)
    if (mq !== undefined && mq.topic !== content.topic) throw wrongTopic(mq, content.topic)
    if (oneway && content.deduplicationIds !== undefined) {
      throw new InvalidArgumentError(
        'a one-way send cannot have a deduplicationId, because a broker without deduplication could not reject it: use send()'
      )
    }
    if (signal?.aborted === true) throw new AbortedError(`the send to topic ${content.topic}`, signal)
    const timeoutMs = args.timeoutMs ?? config.sendMsgTimeout
    const observer =
      event !== undefined || hooks.any
        ? this.#observer(oneway ? 'ONEWAY' : callback === undefined ? 'SYNC' : 'ASYNC', given, message, content, event)
        : undefined
    const pending = new PendingSend(context, content, nowMs, timeoutMs, signal, callback, oneway, observer)
    pending.keepsPriority = keepsPriority
    pending.series = args.series
    if (context.tracer !== undefined && !oneway)
      pending.traced = context.tracer.begin(message ?? batchAsOne(given as readonly Sendable<Body>[], content), nowMs)
    if (content.compress) void pending.compress()
    return this.#begin(pending, timeoutMs, callback, mq, choose)
  }

  /** A topic that was sent to before is not validated again: with many topics, each lookup is expensive. */
  #messageContent(message: Message, nowMs: number): SendContent {
    const { config, table } = this.context
    const info = table.get(message.topic)
    const content = messageContent(message, config, nowMs, info?.isChecked === true)
    if (info !== undefined) info.isChecked = true
    return content
  }

  #begin(
    pending: PendingSend,
    timeoutMs: number,
    callback: ResultListener<SendResult> | undefined,
    mq: MessageQueue | undefined,
    choose: ChooseQueue | undefined
  ): Promise<SendResult | undefined> | undefined {
    this.#inFlight++
    const promise = callback === undefined ? pending.promise() : undefined
    this.#backPressure.begin(pending, timeoutMs, mq, choose)
    return promise
  }

  #newAccumulator(): Accumulator {
    const { context } = this
    return new Accumulator(context, (content, startMs, { mq, series }, callback) => {
      const { sendMsgTimeout } = context.config
      const pending = new PendingSend(context, content, startMs, sendMsgTimeout, undefined, callback, false, undefined)
      pending.series = series
      this.#inFlight++
      const promise = callback === undefined ? pending.promise() : undefined
      // Its messages were admitted when they joined it.
      this.#backPressure.start(pending, mq, undefined)
      return promise as Promise<SendResult> | undefined
    })
  }

  #observer(
    mode: CommunicationMode,
    given: Sendable<Body> | readonly Sendable<Body>[],
    message: Message | undefined,
    content: SendContent,
    event: SendEvent | undefined
  ): SendObserver {
    const { hooks, hookOwner } = this.context
    const whole = message ?? batchAsOne(given as readonly Sendable<Body>[], content)
    return new SendObserver(hooks, hookOwner, mode, whole, content, event)
  }

  #tracedSend(given: Sendable<Body> | readonly Sendable<Body>[], args: SendArguments): Promise<SendResult> | undefined {
    const event = newSendEvent(this.context, given, args.callback === undefined ? 'SYNC' : 'ASYNC')
    return traceSend(
      event,
      args,
      (sendable, traced) => this.#send(sendable, traced, false, event) as Promise<SendResult> | undefined
    )
  }

  #tracedOneway(given: Sendable<Body>, args: SendArguments): Promise<unknown> {
    const event = newSendEvent(this.context, given, 'ONEWAY')
    return traceOneway(event, sendable => this.#send(sendable, args, true, event)!)
  }
}
