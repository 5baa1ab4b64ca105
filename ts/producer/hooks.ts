import type { ClientInstance } from '../client/client-instance.js'
import type { ErrorReporter } from '../diagnostics.js'
import type { RocketMQError } from '../errors.js'
import { InvalidArgumentError, toError } from '../errors.js'
import type { MessageType } from '../message/message-type.js'
import type { MessageExt } from '../message/message-ext.js'
import type { Message } from '../message/message.js'
import type { MessageQueue } from '../message/message-queue.js'
import { isPromise } from '../realm.js'
import type { ProducerConfig } from './options.js'
import type { SendResult } from '../client/send/model/result.js'

/** How a message is sent: with a promise, with a callback, or one-way (`impl/CommunicationMode.java`). */
export type CommunicationMode = 'SYNC' | 'ASYNC' | 'ONEWAY'

/** The send attempt that a {@link CheckForbiddenHook} checks (`client/hook/CheckForbiddenContext.java`). */
export interface CheckForbiddenContext {
  /** The name server addresses, separated by `;`. */
  readonly nameSrvAddr: string
  /** The producer group. */
  readonly group: string
  /** As in {@link SendMessageContext.message}. */
  readonly message: Message
  /** The target queue. */
  readonly mq: MessageQueue
  /** `host:port` of the broker. */
  readonly brokerAddr: string
  readonly communicationMode: CommunicationMode
  readonly unitMode: boolean
}

/** Can veto each send attempt (`client/hook/CheckForbiddenHook.java`). */
export interface CheckForbiddenHook {
  /** Identifies the hook in error messages. */
  readonly hookName: string
  /**
   * Throw to veto the attempt. The send then fails without a retry (Java retries), with an `InvalidArgumentError` whose
   * `cause` is the thrown error. Must be synchronous.
   */
  checkForbidden(context: CheckForbiddenContext): void
}

/** One send attempt (`client/hook/SendMessageContext.java`). */
export interface SendMessageContext {
  readonly producerGroup: string
  /**
   * A copy of the message, with its unique id in the property `UNIQ_KEY`. Properties that `sendMessageBefore` adds are
   * sent. A batch appears as one message. Unlike in Java, the topic has no namespace prefix.
   */
  readonly message: Message
  readonly mq: MessageQueue
  /** `host:port` of the broker. */
  readonly brokerAddr: string
  /** The client's IP address (`clientIP`). */
  readonly bornHost: string
  readonly communicationMode: CommunicationMode
  readonly msgType: MessageType
  /** The namespace of the producer, if it has one. */
  readonly namespace: string | undefined
  /** Size of the body in bytes, after compression. */
  readonly bodyBytes: number
  /** In `sendMessageAfter`: the result, if the broker stored the message. */
  sendResult: SendResult | undefined
  /** In `sendMessageAfter`: the error, if the send failed. */
  exception: RocketMQError | undefined
  /** Carries a value from `sendMessageBefore` to `sendMessageAfter`. All hooks share this field, as in Java. */
  mqTraceContext: unknown
  /** Carries named values from `sendMessageBefore` to `sendMessageAfter`. */
  props: Map<string, string> | undefined
}

/**
 * Called before and after each attempt of a send with a promise, and once around all attempts of a callback or one-way
 * send (`client/hook/SendMessageHook.java`). If the hook throws, the error is reported and the send continues.
 */
export interface SendMessageHook {
  /** Identifies the hook in error messages. */
  readonly hookName: string
  /** Called before the request is sent. */
  sendMessageBefore(context: SendMessageContext): void
  /** Called with the same context after the response or the failure. */
  sendMessageAfter(context: SendMessageContext): void
}

/** The outcome of a local transaction (`client/producer/LocalTransactionState.java`). */
export type EndTransactionState = 'COMMIT_MESSAGE' | 'ROLLBACK_MESSAGE' | 'UNKNOW'

/** The end of a transaction (`client/hook/EndTransactionContext.java`). */
export interface EndTransactionContext {
  readonly producerGroup: string
  /** The message as it was sent, or as the broker included it in a transaction check. */
  readonly message: Message | MessageExt
  readonly brokerAddr: string
  readonly msgId: string
  readonly transactionId: string | undefined
  readonly transactionState: EndTransactionState
  /** Whether the outcome is the response to a transaction check. */
  readonly fromTransactionCheck: boolean
}

/** Called when a transaction ends (`client/hook/EndTransactionHook.java`). If it throws, the error is reported. */
export interface EndTransactionHook {
  /** Identifies the hook in error messages. */
  readonly hookName: string
  endTransaction(context: EndTransactionContext): void
}

/** The producer's fields that all hook contexts share. */
export interface HookOwner {
  readonly producerGroup: string
  readonly nameSrvAddr: string
  readonly bornHost: string
  readonly unitMode: boolean
  readonly namespace: string | undefined
  /** Receives the exceptions of hooks. */
  readonly report: ErrorReporter
}

/** The producer's fields for hook contexts. */
export function hookOwner(config: ProducerConfig, instance: ClientInstance): HookOwner {
  return {
    producerGroup: config.producerGroup,
    nameSrvAddr: instance.nameServerApi.nameServers.addresses.join(';'),
    bornHost: instance.clientId.slice(0, instance.clientId.indexOf('@')),
    unitMode: config.unitMode,
    namespace: config.namespace,
    report: instance.report
  }
}

/** The hooks of a producer (`impl/producer/DefaultMQProducerImpl.java`, `#register…Hook`, `#execute…Hook`). */
export class ProducerHooks {
  /** Whether any hook applies to sends. */
  any = false
  readonly #sendMessage: SendMessageHook[] = []
  readonly #checkForbidden: CheckForbiddenHook[] = []
  readonly #endTransaction: EndTransactionHook[] = []
  #endTransactionTrace: EndTransactionHook | undefined

  /** Adds a hook around sends. @throws InvalidArgumentError if a method is missing */
  addSendMessageHook(hook: SendMessageHook): void {
    checkHook('SendMessageHook', hook, ['sendMessageBefore', 'sendMessageAfter'])
    this.#sendMessage.push(hook)
    this.any = true
  }

  /** Adds a hook that may forbid sends. @throws InvalidArgumentError if its method is missing */
  addCheckForbiddenHook(hook: CheckForbiddenHook): void {
    checkHook('CheckForbiddenHook', hook, ['checkForbidden'])
    this.#checkForbidden.push(hook)
    this.any = true
  }

  /** Adds a hook that runs when a transaction ends. @throws InvalidArgumentError if its method is missing */
  addEndTransactionHook(hook: EndTransactionHook): void {
    checkHook('EndTransactionHook', hook, ['endTransaction'])
    this.#endTransaction.push(hook)
  }

  /** Adds the hook of the message trace, in place of that of an earlier start. */
  setEndTransactionTrace(hook: EndTransactionHook): void {
    const earlier = this.#endTransactionTrace
    if (earlier !== undefined) this.#endTransaction.splice(this.#endTransaction.indexOf(earlier), 1)
    this.#endTransactionTrace = hook
    this.#endTransaction.push(hook)
  }

  /** Whether any end-transaction hook is registered. */
  get anyEndTransaction(): boolean {
    return this.#endTransaction.length > 0
  }

  /** @throws InvalidArgumentError when a hook forbids it (`#executeCheckForbiddenHook`) */
  checkForbidden(context: CheckForbiddenContext): void {
    for (const hook of this.#checkForbidden) {
      try {
        const returned: unknown = hook.checkForbidden(context)
        if (isPromise(returned)) {
          returned.catch(() => undefined)
          throw new InvalidArgumentError('it returned a promise, but must be synchronous')
        }
      } catch (error) {
        const { mq, brokerAddr } = context
        const what = `the hook ${hook.hookName} forbids sending to ${mq.toString()} at ${brokerAddr}`
        throw new InvalidArgumentError(`${what}: ${toError(error).message}`, { cause: error })
      }
    }
  }

  /** `#executeSendMessageHookBefore` */
  before(context: SendMessageContext, report: ErrorReporter): void {
    for (const hook of this.#sendMessage) {
      try {
        hook.sendMessageBefore(context)
      } catch (error) {
        reportTo(report, toError(error), `hook ${hook.hookName} before a send`)
      }
    }
  }

  /** `#executeSendMessageHookAfter` */
  after(context: SendMessageContext, report: ErrorReporter): void {
    for (const hook of this.#sendMessage) {
      try {
        hook.sendMessageAfter(context)
      } catch (error) {
        reportTo(report, toError(error), `hook ${hook.hookName} after a send`)
      }
    }
  }

  /** `#executeEndTransactionHook` */
  endTransaction(context: EndTransactionContext, report: ErrorReporter): void {
    for (const hook of this.#endTransaction) {
      try {
        hook.endTransaction(context)
      } catch (error) {
        reportTo(report, toError(error), `hook ${hook.hookName} after the end of a transaction`)
      }
    }
  }
}

function checkHook<Hook extends object>(kind: string, hook: Hook, methods: readonly (keyof Hook & string)[]): void {
  const has = (name: keyof Hook): boolean => typeof hook?.[name] === 'function'
  if (!methods.every(has)) throw new InvalidArgumentError(`a ${kind} must have the methods ${methods.join(' and ')}`)
}

/**
 * Reports a hook's exception. If the user's reporter throws too, that is an uncaught exception and does not affect the
 * send.
 */
function reportTo(report: ErrorReporter, error: Error, doing: string): void {
  try {
    report(error, doing)
  } catch (thrown) {
    process.nextTick(() => {
      throw thrown
    })
  }
}
