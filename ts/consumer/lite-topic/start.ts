import type { Reads, Source } from '../../client/reads.js'
import { InvalidArgumentError, quoted } from '../../errors.js'
import { type ExactTime, epochMs, isTimeObject } from '../../time.js'

/** Where a group continues in a lite topic: at its first message, its end, a `liteOffset`, its last messages, or a store time. */
export type LiteTopicStart =
  'first' | 'end' | { readonly offset: number } | { readonly last: number } | Date | ExactTime

/** `common/lite/OffsetOption.java` */
export interface OffsetOption {
  readonly type: 'POLICY' | 'OFFSET'
  readonly value: number
}

/** @throws InvalidArgumentError */
export function checkStart(from: LiteTopicStart | undefined): LiteTopicStart | undefined {
  if (from === undefined || from === 'first' || from === 'end') return from
  if (isTimeObject(from)) return new Date(epochMs('from', from))
  const [[name, value] = [], ...others] = Object.entries(Object(from) as Record<string, number>)
  if ((name === 'offset' || name === 'last') && others.length === 0 && Number.isSafeInteger(value) && value! >= 0)
    return from
  throw new InvalidArgumentError(`from must be 'first', 'end', { offset }, { last } or a Date, not ${quoted(from)}`)
}

/** Converts times and counts to offsets, because Apache's broker ignores a time, and counts back from the group's offset. */
export async function offsetOptionOf(from: LiteTopicStart, reads: Reads, source: Source): Promise<OffsetOption> {
  if (typeof from === 'string') return { type: 'POLICY', value: from === 'first' ? 1 : 2 }
  if (isTimeObject(from)) return { type: 'OFFSET', value: await reads.search(source, epochMs('from', from)) }
  if ('offset' in from) return { type: 'OFFSET', value: from.offset }
  const { min, max } = await reads.read(source, { offset: 0, count: 1 })
  return { type: 'OFFSET', value: Math.max(min, max - from.last) }
}
