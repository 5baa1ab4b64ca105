import { checkedSignal } from '../../abort-listeners.js'
import type { Bulk } from '../../client/send/flow/bulk.js'
import { SendPlan } from '../../client/send/model/plan.js'
import { InvalidArgumentError, excerpt, quoted } from '../../errors.js'
import { MessageQueue } from '../../message/message-queue.js'
import type { AnyTopic } from '../../message/typed-topic.js'
import { MAX_TIMER_MS, suggestion } from '../../options.js'
import { isRecord } from '../../realm.js'
import { selectMessageQueueByRandom } from '../queue-selector.js'
import type { MessageQueueSelector, SendOptions } from '../types.js'

/** The option by which an import passes its {@link Bulk}. Users cannot set it. */
const BULK = Symbol('bulk')

/** The options of a send that belongs to `bulk`. */
export function inBulk(bulk: Bulk, options?: SendOptions): SendOptions {
  return { ...options, [BULK]: bulk } as SendOptions
}

/** The arguments after the message. They are the plan of its send, unless that needs more. */
export class SendCall extends SendPlan {
  selector: MessageQueueSelector<unknown> | undefined = undefined
  /** The selector's argument. */
  arg: unknown = undefined
  /** For messages without a topic. */
  topic: string | AnyTopic | undefined = undefined
  /** Whether the caller may change the body once the call has returned. */
  isBodyBorrowed = false

  /** A copy with these changes. */
  with(changes: { [Name in keyof SendCall]?: SendCall[Name] }): SendCall {
    return Object.assign(new SendCall(), this, changes)
  }
}

/** The advice for a call whose selector may be a callback. */
export const CALLBACK_COMES_LAST =
  'a callback comes last, as in (message, timeoutMs, callback), and a function before a value is a selector ' +
  '(queues, message, arg) that returns a queue'

/** The calls of most sends. */
export const NO_ARGUMENTS = new SendCall()
export const ONEWAY = NO_ARGUMENTS.with({ mode: 'oneway' })

/**
 * Whether the last argument is a callback. Every function in that place is one.
 *
 * @throws InvalidArgumentError if the only argument is evidently a selector, whose message would go to any queue
 */
export function hasCallback(args: readonly unknown[]): boolean {
  const last = args.at(-1)
  if (typeof last !== 'function') return false
  if (args.length === 1 && (last.length > 2 || last === selectMessageQueueByRandom)) {
    throw new InvalidArgumentError(
      'a single function after the message must be a callback (error, result); ' +
        'pass a selector with its argument, as in (message, selector, undefined)'
    )
  }
  return true
}

/**
 * Parses the arguments after the message, except a callback: `[queue | selector [, arg]] [, timeoutMs | options]`. The
 * value after a selector is its argument; if it holds limits they still apply, in case the caller omitted the argument.
 *
 * @param count the number of arguments
 * @throws InvalidArgumentError if they match none of the forms
 */
export function readSendArguments(args: readonly unknown[], count: number, into: SendCall): void {
  const [first, arg] = args
  let next = 0
  if (first instanceof MessageQueue) {
    into.mq = first
    next = 1
  } else {
    const selector = selectorOf(first)
    if (selector !== undefined) {
      // A selector gets its argument as a third parameter, so this is Java's send(message, callback, timeout).
      if (selector.length === 2 && typeof arg === 'number' && arg > 0)
        throw new InvalidArgumentError(CALLBACK_COMES_LAST)
      into.selector = selector
      if (count > 1) into.arg = arg
      next = count === 2 && isLimits(arg) ? 1 : 2
    }
  }
  if (count > next) readLimits(args[next++], into)
  if (count > next) {
    throw new InvalidArgumentError(
      'invalid arguments; expected (message [, MessageQueue | selector [, arg]] [, timeoutMs | options] [, callback])'
    )
  }
}

/** A selector is a function or, as in Java, an object with a `select` method. */
function selectorOf(given: unknown): MessageQueueSelector<unknown> | undefined {
  if (typeof given === 'function') return given as MessageQueueSelector<unknown>
  const select = (given as { select?: unknown } | null | undefined)?.select
  return typeof select === 'function' ? (select.bind(given) as MessageQueueSelector<unknown>) : undefined
}

function isLimits(given: unknown): boolean {
  if (typeof given !== 'object' || given === null) return false
  const names = Object.keys(given)
  return names.length > 0 && names.every(name => name === 'timeoutMs' || name === 'signal')
}

/**
 * Parses a timeout in milliseconds, or options. A timeout above 24.8 days (Java has `Long.MAX_VALUE`) is capped at
 * that.
 *
 * @throws InvalidArgumentError when it is neither, or one of the options is unknown or invalid
 */
export function readLimits(given: unknown, into: Pick<SendCall, 'timeoutMs' | 'signal' | 'bulk'>): void {
  if (given === undefined) return
  const options: SendOptions = typeof given === 'number' ? { timeoutMs: given } : (given as SendOptions)
  if (!isRecord(options)) {
    throw new InvalidArgumentError(
      `the options of a send must be a timeout in milliseconds or { timeoutMs, signal }, not ${quoted(given)}`
    )
  }
  if ('brokerName' in options || 'queueId' in options) {
    throw new InvalidArgumentError('a queue must be a MessageQueue: new MessageQueue(topic, brokerName, queueId)')
  }
  if ('onSuccess' in options) throw new InvalidArgumentError('a callback is a function (error, result), and comes last')
  for (const name in options) {
    if (name !== 'timeoutMs' && name !== 'signal') {
      const advice =
        suggestion(name, ['timeoutMs', 'signal']) ||
        '; it has only timeoutMs and signal, and the rest belongs in the message'
      throw new InvalidArgumentError(`a send has no option ${excerpt(name)}${advice}`)
    }
  }
  const { timeoutMs } = options
  const signal = checkedSignal(options.signal)
  if (timeoutMs !== undefined) {
    if (!Number.isFinite(timeoutMs) || timeoutMs <= 0) {
      throw new InvalidArgumentError(`timeoutMs must be above 0, not ${quoted(timeoutMs)}`)
    }
    into.timeoutMs = Math.min(Math.ceil(timeoutMs), MAX_TIMER_MS)
  }
  if (signal !== undefined) into.signal = signal
  if (BULK in options) into.bulk = options[BULK] as Bulk
}
