/** The fields of other job queues that a message does not have, and what to use instead. */
const UNSUPPORTED_FIELDS: ReadonlyMap<string, string> = new Map([
  ['jobId', 'use deduplicationId to store a job only once, and keys to look it up'],
  ['repeat', 'create a schedule with admin.schedules'],
  ['attempts', "set the consumer's option retry.attempts or maxReconsumeTimes"],
  ['backoff', "set the consumer's option retry.backoff"],
  ['ttl', "set the topic's retention, or compare message.bornTimestamp with the current time in the handler"]
])

/** What to use instead of a field that a message ignores; `undefined` unless its name suggests that it should have an effect. */
export function adviceFor(field: string): string | undefined {
  return UNSUPPORTED_FIELDS.get(field)
}

/** Brokers parse a priority as a signed 32-bit integer. */
export const MAX_PRIORITY = 0x7fff_ffff

/** Whether brokers take the value as a priority. */
export function isPriority(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= MAX_PRIORITY
}

/** The priority in a stored property. Any client can set the property, so an invalid value counts as absent. */
export function parsePriority(text: string | undefined): number | undefined {
  const priority = text !== undefined && /^\d+$/.test(text) ? Number(text) : undefined
  return isPriority(priority) ? priority : undefined
}
