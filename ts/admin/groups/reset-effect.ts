/** The result of `admin.offsets.resetEffect()`. The console's page uses this too, so it must not load the addon. */
import { counted, grouped } from '../../format.js'

/** What a reset does to the messages of a group, in all queues. */
export interface ResetTotals {
  /**
   * Where the group has its offsets. A `lite` group has one in each lite topic, so only `skipped` is known, and only
   * for a reset to the end. The members of a `broadcasting` group keep their own, so none of the counts is known.
   */
  readonly offsets: 'queues' | 'lite' | 'broadcasting'
  /** Messages that the group has not finished, and will not get. */
  readonly skipped: number
  /** Messages that the group has finished, and will get again. */
  readonly redelivered: number
  /** The part of `skipped` that was popped before: retries and jobs in flight. */
  readonly dropped: number
  /** The part of `dropped` that a consumer holds. A listener that is running is not interrupted. */
  readonly running: number
  /** Retries and jobs in flight that the group will still get. */
  readonly staying: number
  /** Why the counts may be inexact, as sentences for people. */
  readonly caveats: readonly string[]
}

/** Continues "This reset", as in `skips 2 messages and redelivers 0`. */
export function effectText({ offsets, skipped, redelivered }: ResetTotals): string {
  if (offsets === 'broadcasting') return 'moves every connected member, which may skip or redeliver messages'
  if (offsets === 'queues') return `skips ${counted(skipped, 'message')} and redelivers ${grouped(redelivered)}`
  const effect = skipped > 0 ? `skips ${counted(skipped, 'message')}` : 'may skip or redeliver messages'
  return `moves the group in all its lite topics, which ${effect}`
}

/** The sentences that go with {@link effectText}. */
export function effectNotes({ dropped, running, staying, caveats }: ResetTotals): string[] {
  return [
    ...(dropped > 0 ? [`Retries and jobs in flight that the reset drops: ${grouped(dropped)}.`] : []),
    ...(running > 0 ? [`Dropped jobs that a consumer holds, and may still finish: ${grouped(running)}.`] : []),
    ...(staying > 0 ? [`Retries and jobs in flight that stay, and will still run: ${grouped(staying)}.`] : []),
    ...caveats
  ]
}
