/** The schedule that sent a message, and for when. */
export interface MessageSchedule {
  /** The schedule's name. */
  readonly name: string
  /** The due time, in milliseconds since the epoch. The message may have been sent later. */
  readonly dueAt: number
  /** How many due times directly before this one got no message. For a cron expression it is counted up to 10,000. */
  readonly missed: number
}

/** Undefined unless the properties are those that a schedule sets (`crates/codec/src/message/properties.rs`). */
export function scheduleOf(property: (name: string) => string | undefined): MessageSchedule | undefined {
  const name = property('__SCHEDULE')
  if (name === undefined) return undefined
  const dueAt = Number(property('__SCHEDULE_DUE_MS'))
  return Number.isNaN(dueAt) ? undefined : { name, dueAt, missed: Number(property('__SCHEDULE_MISSED') ?? 0) }
}
