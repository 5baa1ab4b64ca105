import { editDistance } from '../../options.js'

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

/** Makes it a compile error to return a status word that is not a `Status` of this kind of listener. */
export type CheckedResult<Result, Status> = 0 extends 1 & Awaited<Result>
  ? unknown
  : [Exclude<Extract<Awaited<Result>, (typeof STATUS_WORDS)[number]>, Status>] extends [never]
    ? unknown
    : never

const WORDS = STATUS_WORDS.map(word => word.replaceAll('_', ''))
/** One typo is tolerated for this many letters. */
const LETTERS_PER_TYPO = 6

/**
 * Whether a listener seems to have meant its return value as a status. Ignoring a misspelt `RECONSUME_LATER` would lose the
 * message. All other values, such as the row that a database returned, are ignored.
 */
export function looksLikeStatus(result: unknown): boolean {
  if (typeof result !== 'string' || !/^[a-z _-]{5,40}$/i.test(result)) return false
  const letters = result.toUpperCase().replaceAll(/[ _-]/g, '')
  return WORDS.some(word => editDistance(letters, word) <= word.length / LETTERS_PER_TYPO)
}
