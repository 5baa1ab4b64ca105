import type { ErrorReporter } from '../../diagnostics.js'
import { InvalidArgumentError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { editDistance } from '../../options.js'
import { isError } from '../../realm.js'
import { checkHasRun } from './lazy-results.js'
import { invalid } from './types.js'

/** The statuses of a kind of listener. The first applies when it returns nothing, the second when it fails. */
export type ListenerStatuses = readonly [success: string, later: string, ...others: string[]]

export const CONCURRENT_STATUSES: ListenerStatuses = ['CONSUME_SUCCESS', 'RECONSUME_LATER']
export const ORDERLY_STATUSES: ListenerStatuses = ['SUCCESS', 'SUSPEND_CURRENT_QUEUE_A_MOMENT', 'COMMIT', 'ROLLBACK']

/** It may mean a failure, but `message => stream.write(message.body)` returns it after its work is done. */
const RETURNED_FALSE =
  'a listener returned false, which acknowledges its messages: throw to retry them, or set strictListenerResult'

/**
 * The status that a listener's return value stands for.
 *
 * @param message the first of the call
 * @throws the returned error, or one for an invalid value
 */
export type StatusOf = (result: unknown, message: MessageExt) => string

/**
 * @param strict see the option `strictListenerResult`
 * @param hasJavaListener whether a message goes to the listener of `registerMessageListener()`. In Java the type of
 *   that listener asks for order, and here only its status is left of that type
 */
export function statusReader(
  statuses: ListenerStatuses,
  strict: boolean,
  report: ErrorReporter,
  hasJavaListener?: (message: MessageExt) => boolean
): StatusOf {
  const expected = `${['nothing', ...statuses.slice(0, -1)].join(', ')} or ${statuses.at(-1)}`
  let hasReportedFalse = false
  return (result, message) => {
    if (result === undefined) return statuses[0]
    if (typeof result === 'string') {
      if (statuses.includes(result)) return result
      if (ORDERLY_STATUSES.includes(result) && hasJavaListener?.(message) === true) throw lacksOrder(result)
    }
    const error = Array.isArray(result) ? result.find(isError) : result
    if (isError(error)) throw error
    checkHasRun(result)
    // A listener for several messages may return a status for each.
    if (Array.isArray(result) && result.includes(statuses[1])) return statuses[1]
    const letters = lettersOf(result)
    if (!strict && SUCCESS_WORDS.has(letters)) return statuses.includes(letters) ? letters : statuses[0]
    if (strict || looksLikeStatus(letters)) throw invalid('what a listener returns', expected, result)
    if (result === false && !hasReportedFalse) {
      hasReportedFalse = true
      report(new InvalidArgumentError(RETURNED_FALSE), 'consuming')
    }
    return statuses[0]
  }
}

function lacksOrder(status: string): InvalidArgumentError {
  return new InvalidArgumentError(
    `a listener returned ${status}, the status of an orderly listener, but runs concurrently, so its messages count ` +
      'as failed: call registerMessageListener(listener, { orderly: true }), or return CONSUME_SUCCESS'
  )
}

/** The statuses of both kinds of listener, and the words that other clients and people use for them. */
const STATUS_WORDS = [
  'CONSUME_SUCCESS',
  'RECONSUME_LATER',
  'SUCCESS',
  'SUSPEND_CURRENT_QUEUE_A_MOMENT',
  'COMMIT',
  'ROLLBACK',
  'SUSPEND_CURRENT_QUEUE',
  'SUSPEND',
  'RECONSUME',
  'RETRY_LATER',
  'RETRY',
  'LATER',
  'FAILURE',
  'NACK'
] as const

/**
 * Makes it a compile error to return a status word that is not a `Status` of this kind of listener.
 *
 * @group Supporting types, not for direct use
 */
export type CheckedResult<Result, Status> = 0 extends 1 & Awaited<Result>
  ? unknown
  : [Exclude<Extract<Awaited<Result>, (typeof STATUS_WORDS)[number]>, Status>] extends [never]
    ? unknown
    : never

const WORDS = STATUS_WORDS.map(word => word.replaceAll('_', ''))
const SUCCESS_WORDS = new Set(['CONSUMESUCCESS', 'SUCCESS', 'COMMIT'])
/** One typo is tolerated for this many letters. */
const LETTERS_PER_TYPO = 6

/**
 * Whether a listener seems to have meant its return value as a status. Ignoring a misspelt `RECONSUME_LATER` would lose the
 * message. All other values, such as the row that a database returned, are ignored.
 */
function looksLikeStatus(letters: string): boolean {
  return letters !== '' && WORDS.some(word => editDistance(letters, word) <= word.length / LETTERS_PER_TYPO)
}

/** In upper case; none unless it may be a status. */
function lettersOf(result: unknown): string {
  return typeof result === 'string' && /^[a-z _-]{4,40}$/i.test(result)
    ? result.toUpperCase().replaceAll(/[ _-]/g, '')
    : ''
}
