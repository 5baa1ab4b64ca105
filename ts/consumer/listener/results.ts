import type { ErrorReporter } from '../../diagnostics.js'
import { InvalidArgumentError } from '../../errors.js'
import { editDistance } from '../../options.js'
import { isError } from '../../realm.js'
import { checkNoGenerator, isObservable } from './lazy-results.js'
import { invalid } from './types.js'

/** The statuses of a kind of listener. The first applies when it returns nothing, the second when it fails. */
export type ListenerStatuses = readonly [success: string, later: string, ...others: string[]]

export const CONCURRENT_STATUSES: ListenerStatuses = ['CONSUME_SUCCESS', 'RECONSUME_LATER']
export const ORDERLY_STATUSES: ListenerStatuses = ['SUCCESS', 'SUSPEND_CURRENT_QUEUE_A_MOMENT', 'COMMIT', 'ROLLBACK']

const RETURNED_FALSE =
  'a listener returned false, which acknowledges its messages: throw to retry them, or set strictListenerResult'
const RETURNED_OBSERVABLE =
  'a listener returned an Observable, which nothing subscribes to, so its messages are acknowledged although its work may never run: ' +
  'return lastValueFrom(observable), or set strictListenerResult to retry them'

/** The status that a listener's return value stands for. @throws the returned error, or one for an invalid value */
export type StatusOf = (result: unknown) => string

/** @param strict see the option `strictListenerResult` */
export function statusReader(statuses: ListenerStatuses, strict: boolean, report: ErrorReporter): StatusOf {
  const expected = `${['nothing', ...statuses.slice(0, -1)].join(', ')} or ${statuses.at(-1)}`
  const reported = new Set<string>()
  function reportOnce(text: string): void {
    if (reported.has(text)) return
    reported.add(text)
    report(new InvalidArgumentError(text), 'consuming')
  }
  return result => {
    if (result === undefined) return statuses[0]
    if (typeof result === 'string' && statuses.includes(result)) return result
    if (isError(result)) throw result
    checkNoGenerator(result)
    const letters = lettersOf(result)
    if (!strict && SUCCESS_WORDS.has(letters)) return statuses.includes(letters) ? letters : statuses[0]
    if (strict || looksLikeStatus(letters)) throw invalid('what a listener returns', expected, result)
    // It may mean a failure, but `message => stream.write(message.body)` returns it too.
    if (result === false) reportOnce(RETURNED_FALSE)
    // A hot one, as from `ClientProxy#emit()` of NestJS, has done its work, which a retry would repeat.
    else if (isObservable(result)) reportOnce(RETURNED_OBSERVABLE)
    return statuses[0]
  }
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
  'FAILURE'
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
  return typeof result === 'string' && /^[a-z _-]{5,40}$/i.test(result)
    ? result.toUpperCase().replaceAll(/[ _-]/g, '')
    : ''
}
