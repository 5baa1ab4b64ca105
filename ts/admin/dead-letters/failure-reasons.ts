import type { MessageFailure } from '../../message/failure.js'

/** Dead letters that failed for the same reason. */
export interface FailureReason {
  /** The error's name and message, with ids and numbers replaced by `*`: `TypeError: order * has no price`. */
  readonly reason: string
  /** The number of dead letters. */
  readonly count: number
  /** The most recent of these failures. Absent if the consumers recorded no reason. */
  readonly latest?: MessageFailure
}

const NO_REASON = 'no reason recorded'
/** An ASCII word with its inner punctuation, such as a UUID, an address or a date; after a label that marks a status code. */
const TOKEN = /(\b(?:status[ _]?code|status|code|HTTP)[ :=]+)?(\w+(?:[-.:@+]\w+)*)/gi

/** The key that groups similar failures. */
export function reasonOf(failure: MessageFailure | undefined): string {
  if (failure === undefined) return NO_REASON
  const message = failure.message.replaceAll(TOKEN, (match, label: string | undefined, word: string) => {
    const isStatus = label !== undefined && /^\w?\d{1,5}$/.test(word)
    return isStatus || !/[\d@]/.test(word) ? match : `${label ?? ''}*`
  })
  return failureText({ ...failure, message })
}

/** `TypeError: order 7 has no price`, on one line. */
export function failureText({ name, message }: MessageFailure): string {
  return (message === '' ? name : `${name}: ${message}`).replaceAll(/\s+/g, ' ').trim()
}

/** Counts messages by reason, the most frequent first. */
export async function countReasons(
  messages: AsyncIterable<{ readonly failure: MessageFailure | undefined }>
): Promise<FailureReason[]> {
  const reasons = new Map<string, FailureReason>()
  for await (const { failure } of messages) {
    const reason = reasonOf(failure)
    const { count = 0, latest: known } = reasons.get(reason) ?? {}
    const latest = known !== undefined && known.timestamp > failure!.timestamp ? known : failure
    reasons.set(reason, { reason, count: count + 1, ...(latest && { latest }) })
  }
  return [...reasons.values()].sort((a, b) => b.count - a.count)
}

/** The frames of a failure's stack, indented as Node.js prints them. */
export function stackLines(failure: MessageFailure | undefined): string[] {
  return failure?.stack?.split('\n').map(line => (line.startsWith('at ') ? `    ${line}` : `  ${line}`)) ?? []
}
