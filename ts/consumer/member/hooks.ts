import { withoutNamespace } from '../../client/namespace.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { guarded } from '../../diagnostics.js'
import { InvalidArgumentError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { AsyncTraceDispatcher } from '../../trace/async-trace-dispatcher.js'

/**
 * How a call of a listener ended (`client/consumer/listener/ConsumeReturnType.java`). TIME_OUT: it took longer than
 * `consumeTimeout`.
 */
export type ConsumeReturnType = 'SUCCESS' | 'TIME_OUT' | 'EXCEPTION' | 'RETURNNULL' | 'FAILED'

/**
 * One call of a listener (`client/hook/ConsumeMessageContext.java`). Topics and groups have no namespace before their
 * names.
 */
export interface ConsumeMessageContext {
  readonly consumerGroup: string
  /** The messages that the listener gets. */
  readonly msgList: readonly MessageExt[]
  readonly mq: MessageQueue
  /** The namespace of the consumer, if it has one. */
  readonly namespace: string | undefined
  /** After the call: whether the messages are done. */
  success: boolean
  /**
   * After the call: the result of the listener, such as `CONSUME_SUCCESS`, `RECONSUME_LATER`, or `SUCCESS` of an
   * orderly one.
   */
  status: string | undefined
  /** After the call: how it ended. */
  returnType: ConsumeReturnType | undefined
  /** A value that a hook wants to find again after the call. All hooks share this place, as in Java. */
  mqTraceContext: unknown
  /** Values that hooks want to find again after the call, by name. */
  props: Map<string, string> | undefined
}

/** What hooks are told of messages that are about to be consumed. @param group its name on the wire */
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
 * Called before and after each call of the listener (`client/hook/ConsumeMessageHook.java`). If it throws, the consumer
 * reports that and goes on.
 */
export interface ConsumeMessageHook {
  /** For error texts. */
  readonly hookName: string
  /** Called before the listener. */
  consumeMessageBefore(context: ConsumeMessageContext): void
  /** Called with the same context after the listener has ended. */
  consumeMessageAfter(context: ConsumeMessageContext): void
}

/** Messages that a pull brought, before any listener gets them (`client/hook/FilterMessageContext.java`). */
export interface FilterMessageContext {
  readonly consumerGroup: string
  /** The messages. Take some out, or set another list: the others count as consumed, and no listener gets them. */
  msgList: MessageExt[]
  readonly mq: MessageQueue
  readonly unitMode: boolean
}

/**
 * Chooses among the messages of each pull (`client/hook/FilterMessageHook.java`). It must not be asynchronous. If it
 * throws, the consumer reports that and goes on.
 */
export interface FilterMessageHook {
  /** For error texts. */
  readonly hookName: string
  filterMessage(context: FilterMessageContext): void
}

/** The hooks of a consumer (`impl/consumer/DefaultMQPushConsumerImpl.java`, `#register…Hook`, `#execute…`). */
export class ConsumerHooks {
  readonly #consume: ConsumeMessageHook[] = []
  readonly #filter: FilterMessageHook[] = []
  readonly #report: ErrorReporter
  #trace: AsyncTraceDispatcher | undefined

  /** @param report told what hooks throw */
  constructor(report: ErrorReporter) {
    this.#report = report
  }

  /** Whether a call of the listener has anybody to tell. */
  get anyConsume(): boolean {
    return this.#consume.length > 0
  }

  /** Whether anybody picks among pulled messages. */
  get anyFilter(): boolean {
    return this.#filter.length > 0
  }

  /** Adds the hook that traces what is consumed, until {@link close}. */
  async addTrace(dispatcher: AsyncTraceDispatcher, hook: ConsumeMessageHook): Promise<void> {
    await dispatcher.start()
    this.#trace = dispatcher
    this.addConsumeMessageHook(hook)
  }

  /** No listener is called any more: sends the trace records that wait, until the signal fires. */
  async close(signal: AbortSignal | undefined): Promise<void> {
    await this.#trace?.shutdown(signal)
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

  /** The messages that are left (`impl/consumer/PullAPIWrapper.java#executeHook`). */
  filter(context: FilterMessageContext): readonly MessageExt[] {
    for (const hook of this.#filter) this.#call(hook, 'picking messages', () => hook.filterMessage(context))
    return context.msgList
  }

  #call({ hookName }: { readonly hookName: string }, doing: string, work: () => void): void {
    try {
      work()
    } catch (error) {
      guarded(() => this.#report(toError(error), `hook ${hookName} ${doing}`))
    }
  }
}
