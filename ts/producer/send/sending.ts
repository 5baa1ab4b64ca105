import { Draft } from '../../client/send/draft.js'
import type { SendResult } from '../../client/send/result.js'
import type { SendMode } from '../../client/send/retries.js'
import type { ChooseQueue, SendContent, SendExtras, SendPlan } from '../../client/send/types.js'
import { fixedQueue } from '../../client/send/choose-queue.js'
import { checkSendTopic } from '../../client/validators.js'
import { AbortedError, InvalidArgumentError } from '../../errors.js'
import { Message, type MessageInit } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { Accumulator } from '../batch/accumulator.js'
import type { CommunicationMode } from '../hooks.js'
import type { SendArguments } from './arguments.js'
import { batchChooser, chooser, wrongTopic } from './choose-queue.js'
import type { Sendable } from './content.js'
import { batchAsOne, batchContent, bodyOf, checkedMessages } from './content.js'
import { isInit, isList, messageContent, toMessage } from './content.js'
import type { ProducerContext } from './context.js'
import type { SendEvent } from './event.js'
import { newSendEvent, sendTracing, traceOneway, traceSend } from './event.js'
import { JobFields, hasJobFields } from './job-fields.js'
import { SendObserver } from './observer.js'

const COMMUNICATION_MODES: Readonly<Record<SendMode, CommunicationMode>> = {
  promise: 'SYNC',
  callback: 'ASYNC',
  oneway: 'ONEWAY'
}

/** Validates a running producer's input, and passes it to the sender: a message, a list, or an automatic batch. */
export class Sending<Body> {
  readonly jobFields: JobFields
  readonly #accumulator: Accumulator | undefined
  /** A larger body is compressed or refused. */
  readonly #maxDraftBytes: number

  constructor(readonly context: ProducerContext) {
    this.#maxDraftBytes = Math.min(context.config.compressMsgBodyOverHowmuch - 1, context.config.maxMessageSize)
    this.jobFields = new JobFields(context)
    if (context.config.autoBatch) this.#accumulator = new Accumulator(context)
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

  /** Flushes open batches, stops waiting for unavailable brokers, and resolves once no send is in flight. */
  drained(): Promise<void> {
    this.#accumulator?.flush()
    return this.context.sender.drained()
  }

  /** The promise resolves to the result, or to undefined for a one-way send. */
  #send(
    given: Sendable<Body> | readonly Sendable<Body>[],
    args: SendArguments,
    oneway: boolean,
    event: SendEvent | undefined
  ): Promise<SendResult | undefined> | undefined {
    const mode = oneway ? 'oneway' : args.callback === undefined ? 'promise' : 'callback'
    if (isList(given)) return this.#sendList(given, args, mode, event)
    if (event === undefined && isInit(given) && !this.#needsMessage(args)) return this.#sendInit(given, args, mode)
    return this.#sendMessage(toMessage(given, this.context.config.serializer), args, mode, event)
  }

  /** Whether anything looks at the message of a send, changes it, or has to follow it. */
  #needsMessage({ selector, signal, firstQueue }: SendArguments): boolean {
    const { hooks, tracer, config } = this.context
    const isFollowed = (selector ?? signal ?? firstQueue ?? tracer) !== undefined || hooks.any
    return isFollowed || config.namespace !== undefined || this.jobFields.hasUndecided
  }

  #sendInit(init: MessageInit<Body>, args: SendArguments, mode: SendMode): Promise<SendResult | undefined> | undefined {
    const body = bodyOf(init, this.context.config.serializer)
    const draft = Draft.take()
    try {
      if (draft.read(init, body, this.#maxDraftBytes, Date.now())) return this.#sendDraft(draft, args, mode)
    } finally {
      draft.release()
    }
    return this.#sendMessage(new Message(init as MessageInit, body), args, mode, undefined)
  }

  #sendDraft(draft: Draft, args: SendArguments, mode: SendMode): Promise<SendResult | undefined> | undefined {
    const { sender, table } = this.context
    const { topic, orderingKey } = draft
    checkSendTopic(topic)
    if (mode !== 'oneway' && this.#accumulator?.accepts(draft, args) === true) {
      const info = sender.routeOf(topic)
      const mq = this.#queueOf(args, table.userTopic(topic))
      const keyed = mq === undefined && orderingKey !== undefined
      // If the route is unknown, an individual send looks it up.
      if (info !== undefined || !keyed) {
        return this.#accumulator.addDraft(draft, info, keyed ? info!.queueOfKey(orderingKey) : mq, args)
      }
    }
    const plan = args.mq === undefined ? args : this.#plan(draft, args, undefined, undefined)
    return sender.send(draft, plan, mode, args.callback)
  }

  #sendMessage(
    given: Message,
    args: SendArguments,
    mode: SendMode,
    event: SendEvent | undefined
  ): Promise<SendResult | undefined> | undefined {
    const { table, sender } = this.context
    const nowMs = Date.now()
    let message = given
    let keepsPriority: Promise<boolean> | undefined
    if (hasJobFields(message)) {
      message = this.jobFields.forMessage(message, args)
      keepsPriority = this.jobFields.undecided([message])
    }
    keepsPriority ??= this.jobFields.behindUndecided(message.topic)
    const choose = chooser(args, message, table.userTopic(message.topic))
    const accumulator = keepsPriority === undefined && mode !== 'oneway' ? this.#accumulator : undefined
    if (accumulator?.accepts(message, args) === true) {
      const info = sender.routeOf(message.topic)
      const mq = this.#queueOf(args, table.userTopic(message.topic))
      const { orderingKey } = message
      const hasChoice = mq === undefined && (choose !== undefined || orderingKey !== undefined)
      // If the route is unknown, an individual send looks it up.
      if (info !== undefined || (!hasChoice && message.deduplicationId === undefined)) {
        const chosen = hasChoice ? fixedQueue(info!, { choose }, { liteTopic: undefined, orderingKey }) : mq
        return accumulator.send(message, nowMs, info, chosen, args)
      }
    }
    const content = this.#messageContent(message, nowMs)
    if (mode === 'oneway' && content.deduplicationIds !== undefined) {
      throw new InvalidArgumentError(
        'a one-way send cannot have a deduplicationId, because a broker without deduplication could not reject it: use send()'
      )
    }
    const extras = this.#extras(message, content, args, mode, event, keepsPriority)
    return sender.send(content, this.#plan(content, args, choose, extras), mode, args.callback)
  }

  #sendList(
    given: readonly Sendable<Body>[],
    args: SendArguments,
    mode: SendMode,
    event: SendEvent | undefined
  ): Promise<SendResult | undefined> | undefined {
    const { config, sender } = this.context
    const choose = batchChooser(args, given)
    let messages: readonly Message[] = checkedMessages(given, config)
    let keepsPriority: Promise<boolean> | undefined
    if (messages.some(hasJobFields)) {
      messages = this.jobFields.forList(messages, args)
      keepsPriority = this.jobFields.undecided(messages)
    }
    keepsPriority ??= this.jobFields.behindUndecided(messages[0]!.topic)
    const content = batchContent(messages, config, Date.now())
    const extras = this.#extras(batchAsOne(given, content), content, args, mode, event, keepsPriority)
    return sender.send(content, this.#plan(content, args, choose, extras), mode, args.callback)
  }

  #queueOf(args: SendArguments, topic: string): MessageQueue | undefined {
    if (args.mq === undefined) return undefined
    const mq = this.context.table.userQueue(args.mq)
    if (mq.topic !== topic) throw wrongTopic(mq, topic)
    return mq
  }

  #plan(
    content: SendContent,
    args: SendArguments,
    choose: ChooseQueue | undefined,
    extras: SendExtras | undefined
  ): SendPlan {
    const { timeoutMs, series, signal } = args
    const mq = this.#queueOf(args, content.topic)
    if (signal?.aborted === true) throw new AbortedError(`the send to topic ${content.topic}`, signal)
    return { mq, choose, timeoutMs, series, extras }
  }

  /** Undefined for an ordinary send. @param message a list as one message */
  #extras(
    message: Message,
    content: SendContent,
    { signal, firstQueue, onCompressed }: SendArguments,
    mode: SendMode,
    event: SendEvent | undefined,
    keepsPriority: Promise<boolean> | undefined
  ): SendExtras | undefined {
    const { hooks, hookOwner, tracer } = this.context
    const isObserved = event !== undefined || hooks.any
    if (!isObserved && (tracer ?? signal ?? keepsPriority ?? firstQueue ?? onCompressed) === undefined) return undefined
    return {
      signal,
      keepsPriority,
      onCompressed,
      observer: isObserved
        ? new SendObserver(hooks, hookOwner, COMMUNICATION_MODES[mode], message, content, event)
        : undefined,
      trace: mode === 'oneway' ? undefined : tracer?.begin(message, content.bornTimestampMs),
      chooseFirst: firstQueue && (() => firstQueue)
    }
  }

  /** A topic that was sent to before is not validated again: with many topics, each lookup is expensive. */
  #messageContent(message: Message, nowMs: number): SendContent {
    const { config, table } = this.context
    const info = table.get(message.topic)
    const content = messageContent(message, config, nowMs, info?.isChecked === true)
    if (info !== undefined) info.isChecked = true
    return content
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
