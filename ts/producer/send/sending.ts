import type { Bulk } from '../../client/send/bulk.js'
import { type SendContent, contentOfMessage } from '../../client/send/content.js'
import type { SendResult } from '../../client/send/result.js'
import type { SendMode } from '../../client/send/retries.js'
import type { ResultListener, SendPlan } from '../../client/send/types.js'
import { checkMessageContent, checkSendTopic } from '../../client/validators.js'
import { InvalidArgumentError } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { Message } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { checkSuccessor, checkingSuccessor, runningJobsWith } from '../../client/running-jobs.js'
import { mayCombine } from '../batch/auto-batch.js'
import type { CommunicationMode } from '../hooks.js'
import { NO_ARGUMENTS, type SendArguments } from './arguments.js'
import { batchChooser, chooser, hashedKeyOf, wrongTopic } from './choose-queue.js'
import type { Sendable } from './content.js'
import { batchAsOne, batchContent, checkMayHaveId, checkedMessages } from './content.js'
import { isList, isSerialized, readMessage, toMessage, withOwnBody } from './content.js'
import type { ProducerContext } from './context.js'
import type { SendEvent, SendOutcome } from './event.js'
import { isTraced, newSendEvent, traceSend } from './event.js'
import { JobFields, hasJobFields } from './job-fields.js'
import { SendObserver } from './observer.js'

type Plan = { -readonly [Field in keyof SendPlan]: SendPlan[Field] }

const NO_PLAN: SendPlan = { isBodyBorrowed: false }
const BORROWING_PLAN: SendPlan = { isBodyBorrowed: true }

const COMMUNICATION_MODES: Readonly<Record<SendMode, CommunicationMode>> = {
  promise: 'SYNC',
  callback: 'ASYNC',
  oneway: 'ONEWAY'
}

/** Validates a running producer's input, and passes it to the sender. */
export class Sending<Body> {
  readonly jobFields: JobFields
  /** The turn of the event loop that one-way sends wait for. */
  #turn: Promise<void> | undefined

  constructor(readonly context: ProducerContext) {
    this.jobFields = new JobFields(context)
  }

  /** Sends one message, or several as one batch. Returns a promise if there is no callback. */
  send(given: Sendable<Body> | readonly Sendable<Body>[], args: SendArguments): Promise<SendResult> | undefined {
    return this.#begin(given, args, args.callback === undefined ? 'promise' : 'callback') as
      Promise<SendResult> | undefined
  }

  /** Sends one message without waiting for a response. */
  sendOneway(given: Sendable<Body>, args: SendArguments): Promise<unknown> {
    const sent = this.#begin(given, args, 'oneway')!
    // A loop that awaits them waits for no I/O, so it would never let timers and sockets have their turn.
    return this.#turn !== undefined || mustYield() ? this.#inOwnTurn(sent) : sent
  }

  /** Whether code of the application would see this message, and might keep it. */
  shows(message: Message): boolean {
    return this.#mayKeepMessages || isTraced() || this.context.tracer !== undefined || hasJobFields(message)
  }

  /**
   * Sends a message that it {@link shows} to nobody, and that may change after the call. That needs no promise or copy.
   */
  sendBorrowed(message: Message, bulk: Bulk, callback: ResultListener<SendResult>): void {
    void this.#sendOne(message, { bulk, callback, isBodyBorrowed: true }, 'promise', undefined)
  }

  /** Hooks may keep a message, or send another one before it is written. So may a selector. */
  get #mayKeepMessages(): boolean {
    const { hooks, sender } = this.context
    return hooks.any || sender.instance.remoting.hasHooks
  }

  #inOwnTurn(sent: Promise<unknown>): Promise<void> {
    const turn = (this.#turn ??= ownTurn().then(() => (this.#turn = undefined)))
    return sent.then(() => turn)
  }

  #begin(given: Sendable<Body> | readonly Sendable<Body>[], args: SendArguments, mode: SendMode): SendOutcome {
    return isTraced() ? this.#sendTraced(given, args, mode) : this.#send(given, args, mode, undefined)
  }

  #sendTraced(given: Sendable<Body> | readonly Sendable<Body>[], args: SendArguments, mode: SendMode): SendOutcome {
    const event = newSendEvent(this.context, given, COMMUNICATION_MODES[mode])
    return traceSend(event, args, this.context.config, (read, traced, followed) =>
      this.#send(read, traced, mode, followed)
    )
  }

  #send(
    given: Sendable<Body> | readonly Sendable<Body>[],
    args: SendArguments,
    mode: SendMode,
    event: SendEvent | undefined
  ): SendOutcome {
    return isList(given) ? this.#sendList(given, args, mode, event) : this.#sendOne(given, args, mode, event)
  }

  #sendOne(given: Sendable<Body>, args: SendArguments, mode: SendMode, event: SendEvent | undefined): SendOutcome {
    const { config, hooks } = this.context
    const isBodyBorrowed =
      args.isBodyBorrowed ??
      (isSerialized(given, config.serializer) && args.selector === undefined && !this.#mayKeepMessages)
    let message = isBodyBorrowed ? readMessage(given, config.serializer) : toMessage(given, config.serializer)
    const topic = this.#checkedTopic(message.topic)
    let keepsPriority: Promise<boolean> | undefined
    if (hasJobFields(message)) {
      // So may the `onError` that a field is reported to.
      message = this.jobFields.forMessage(isBodyBorrowed ? withOwnBody(message) : message, args)
      keepsPriority = this.jobFields.undecided([message])
    }
    keepsPriority ??= this.jobFields.behindUndecided(message.topic)
    const hashedKey = hashedKeyOf(args)
    // A one-way send goes into a list only if it has to wait for its key.
    const getsResponse = mode !== 'oneway' || (hashedKey ?? message.orderingKey) !== undefined
    const isCombined = getsResponse && keepsPriority === undefined && mayCombine(message, args, this.context)
    // A hook sees the very bytes that are sent, so text is encoded now.
    if (hooks.any) void message.body
    const content = contentOfMessage(message, topic, config, isCombined)
    content.turnKeys = hashedKey
    checkMessageContent(message, content.bodyBytes, config.maxMessageSize)
    if (content.deduplicationIds !== undefined) checkMayHaveId(message)
    if (mode === 'oneway' && content.deduplicationIds !== undefined) {
      throw new InvalidArgumentError(
        'a one-way send cannot have a deduplicationId, because a broker without deduplication could not reject it: use send()'
      )
    }
    const isFollowed = hooks.any || (event ?? this.context.tracer) !== undefined
    if (args === NO_ARGUMENTS && !isFollowed && keepsPriority === undefined) {
      return this.#submit(content, isBodyBorrowed ? BORROWING_PLAN : NO_PLAN, mode, undefined)
    }
    const plan = this.#plan(message, content, args, mode, event)
    plan.choose = chooser(args, message, topic)
    plan.keepsPriority = keepsPriority
    plan.isBodyBorrowed = isBodyBorrowed
    return this.#submit(content, plan, mode, args.callback)
  }

  #sendList(
    given: readonly Sendable<Body>[],
    args: SendArguments,
    mode: SendMode,
    event: SendEvent | undefined
  ): SendOutcome {
    const { config } = this.context
    const choose = batchChooser(args, given)
    let messages: readonly Message[] = checkedMessages(given, config)
    this.jobFields.checkStartTimes(messages)
    let keepsPriority: Promise<boolean> | undefined
    if (messages.some(hasJobFields)) {
      messages = this.jobFields.forList(messages, args)
      keepsPriority = this.jobFields.undecided(messages)
    }
    keepsPriority ??= this.jobFields.behindUndecided(messages[0]!.topic)
    const content = batchContent(messages, this.#checkedTopic(messages[0]!.topic), config)
    const plan = this.#plan(batchAsOne(given, content), content, args, mode, event)
    plan.choose = choose
    plan.keepsPriority = keepsPriority
    return this.#submit(content, plan, mode, args.callback)
  }

  #submit(content: SendContent, plan: SendPlan, mode: SendMode, callback: SendArguments['callback']): SendOutcome {
    const { sender } = this.context
    const jobs = content.deduplicationIds && runningJobsWith(content.deduplicationIds)
    if (jobs === undefined || jobs.length === 0) return sender.send(content, plan, mode, callback)
    const sent = sender.send(content, plan, mode, callback && checkingSuccessor(jobs, callback))
    return sent?.then(checkSuccessor.bind(undefined, jobs))
  }

  #queueOf(args: SendArguments, topic: string): MessageQueue | undefined {
    if (args.mq === undefined) return undefined
    const mq = this.context.table.userQueue(args.mq)
    if (mq.topic !== topic) throw wrongTopic(mq, topic)
    return mq
  }

  /** @param message a list as one message */
  #plan(
    message: Message,
    content: SendContent,
    args: SendArguments,
    mode: SendMode,
    event: SendEvent | undefined
  ): Plan {
    const { hooks, hookOwner, tracer } = this.context
    const isObserved = event !== undefined || hooks.any
    return {
      mq: this.#queueOf(args, content.topic),
      choose: undefined,
      chooseFirst: args.chooseFirst,
      keepsFirstQueue: args.keepsFirstQueue,
      keepsPriority: undefined,
      timeoutMs: args.timeoutMs,
      isBodyBorrowed: false,
      signal: args.signal,
      observer: isObserved
        ? new SendObserver(hooks, hookOwner, COMMUNICATION_MODES[mode], message, content, event)
        : undefined,
      trace: mode === 'oneway' ? undefined : tracer?.begin(message, content.bornTimestampMs),
      bulk: args.bulk
    }
  }

  /**
   * The topic without its namespace. One that was sent to before is not validated again: with many topics, each lookup
   * is expensive.
   */
  #checkedTopic(topic: string): string {
    const { table } = this.context
    const info = typeof topic === 'string' ? table.get(topic) : undefined
    if (info?.isChecked === true) return info.topic
    checkSendTopic(topic)
    checkSendTopic(table.wireTopic(topic))
    if (info !== undefined) info.isChecked = true
    return table.userTopic(topic)
  }
}
