import { withoutNamespace } from '../../client/namespace.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { guarded } from '../../diagnostics.js'
import { InvalidArgumentError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { AsyncTraceDispatcher } from '../../trace/async-trace-dispatcher.js'
import { catchRejection, checkSynchronous } from '../config/synchronous.js'

/**
 * How a listener call ended (`client/consumer/listener/ConsumeReturnType.java`). TIME_OUT means that it exceeded
 * `consumeTimeout`.
 */
export type ConsumeReturnType = 'SUCCESS' | 'TIME_OUT' | 'EXCEPTION' | 'RETURNNULL' | 'FAILED'

/** One listener call (`client/hook/ConsumeMessageContext.java`). Topic and group names exclude the namespace. */
export interface ConsumeMessageContext {
  readonly consumerGroup: string
  /** The messages that the listener gets. */
  readonly msgList: readonly MessageExt[]
  readonly mq: MessageQueue
  /** The namespace of the consumer, if it has one. */
  readonly namespace: string | undefined
  /** After the call: whether the messages were processed. */
  success: boolean
  /**
   * After the call: the result of the listener, such as `CONSUME_SUCCESS`, `RECONSUME_LATER`, or `SUCCESS` of an
   * orderly one.
   */
  status: string | undefined
  /** After the call: how it ended. */
  returnType: ConsumeReturnType | undefined
  /** State that a hook keeps across the call. All hooks share it, as in Java. */
  mqTraceContext: unknown
  /** Named state that hooks keep across the call. */
  props: Map<string, string> | undefined
}

/** The hook context for messages about to be consumed. @param group including the namespace */
export function consumeContext(
  msgList: readonly MessageExt[],
  mq: MessageQueue,
  group: string,
  namespace: string | undefined
): ConsumeMessageContext {
  return {
    consumerGroup: withoutNamespace(namespace, group),
    msgList,
    mq,
    namespace,
    success: false,
    status: undefined,
    returnType: undefined,
    mqTraceContext: undefined,
    props: undefined
  }
}

/**
 * Called before and after each listener call (`client/hook/ConsumeMessageHook.java`). Its exceptions are reported and
 * otherwise ignored.
 */
export interface ConsumeMessageHook {
  /** Identifies the hook in error reports. */
  readonly hookName: string
  /** Called before the listener. */
  consumeMessageBefore(context: ConsumeMessageContext): void
  /** Called with the same context after the listener has ended. */
  consumeMessageAfter(context: ConsumeMessageContext): void
}

/** Fetched messages, before they reach the application (`client/hook/FilterMessageContext.java`). */
export interface FilterMessageContext {
  readonly consumerGroup: string
  /** The messages. Remove some, or replace the array. Removed messages count as consumed, and are not delivered. */
  msgList: MessageExt[]
  readonly mq: MessageQueue
  readonly unitMode: boolean
}

/**
 * Filters each batch of fetched messages (`client/hook/FilterMessageHook.java`). It must be synchronous. Its
 * exceptions are reported and otherwise ignored.
 */
export interface FilterMessageHook {
  /** Identifies the hook in error reports. */
  readonly hookName: string
  filterMessage(context: FilterMessageContext): void
}

/** The hooks of a consumer (`impl/consumer/DefaultMQPushConsumerImpl.java`, `#register…Hook`, `#execute…`). */
export class ConsumerHooks {
  readonly #consume: ConsumeMessageHook[] = []
  readonly #filter: FilterMessageHook[] = []
  readonly #report: ErrorReporter
  #trace: { readonly dispatcher: AsyncTraceDispatcher; readonly hook: ConsumeMessageHook } | undefined

  /** @param report receives the exceptions of hooks */
  constructor(report: ErrorReporter) {
    this.#report = report
  }

  /** Whether any consume hook is registered. */
  get anyConsume(): boolean {
    return this.#consume.length > 0
  }

  /** Whether any filter hook is registered. */
  get anyFilter(): boolean {
    return this.#filter.length > 0
  }

  /** Adds the message trace hook, until {@link close}. */
  async addTrace(dispatcher: AsyncTraceDispatcher, hook: ConsumeMessageHook): Promise<void> {
    await dispatcher.start()
    this.#trace = { dispatcher, hook }
    this.addConsumeMessageHook(hook)
  }

  /** Flushes pending trace records after the last listener call, unless the signal fires first. */
  async close(signal: AbortSignal | undefined): Promise<void> {
    if (this.#trace === undefined) return
    const { dispatcher, hook } = this.#trace
    this.#trace = undefined
    this.#consume.splice(this.#consume.indexOf(hook), 1)
    await dispatcher.shutdown(signal)
  }

  /** @throws InvalidArgumentError if the hook lacks a method */
  addConsumeMessageHook(hook: ConsumeMessageHook): void {
    const isHook = typeof hook?.consumeMessageBefore === 'function' && typeof hook.consumeMessageAfter === 'function'
    if (!isHook) {
      throw new InvalidArgumentError(
        'a ConsumeMessageHook must have the methods consumeMessageBefore and consumeMessageAfter'
      )
    }
    this.#consume.push(hook)
  }

  /** @throws InvalidArgumentError if the hook lacks a method */
  addFilterMessageHook(hook: FilterMessageHook): void {
    if (typeof hook?.filterMessage !== 'function') {
      throw new InvalidArgumentError('a FilterMessageHook must have the method filterMessage')
    }
    checkSynchronous('the method filterMessage of a hook', hook.filterMessage)
    this.#filter.push(hook)
  }

  before(context: ConsumeMessageContext): void {
    for (const hook of this.#consume) {
      this.#call(hook, 'before a call of the listener', () => hook.consumeMessageBefore(context))
    }
  }

  after(context: ConsumeMessageContext): void {
    for (const hook of this.#consume) {
      this.#call(hook, 'after a call of the listener', () => hook.consumeMessageAfter(context))
    }
  }

  /** Returns the messages that pass the filter hooks (`impl/consumer/PullAPIWrapper.java#executeHook`). */
  filter(context: FilterMessageContext): readonly MessageExt[] {
    const fetched = new Set(context.msgList)
    for (const hook of this.#filter) {
      const before = [...context.msgList]
      this.#call(hook, 'picking messages', () => hook.filterMessage(context))
      // Whatever is missing from the list counts as consumed, so a list of copies would lose every message.
      if (Array.isArray(context.msgList) && context.msgList.every(message => fetched.has(message))) continue
      context.msgList = before
      const text = 'msgList must stay an array of the fetched messages, as in msgList.filter(); all are delivered'
      guarded(() => this.#report(new InvalidArgumentError(text), `hook ${hook.hookName} picking messages`))
    }
    return context.msgList
  }

  #call({ hookName }: { readonly hookName: string }, doing: string, work: () => unknown): void {
    const fail = (error: unknown): void => guarded(() => this.#report(toError(error), `hook ${hookName} ${doing}`))
    try {
      catchRejection(work(), fail)
    } catch (error) {
      fail(error)
    }
  }
}
