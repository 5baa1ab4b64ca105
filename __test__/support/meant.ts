/**
 * The table of inputs that have a neighbouring type or spelling. Each row either works as its author meant, or is
 * refused with an error that shows the right form. The rows are in `integration/meant`, with a file for each subject.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'

type Outcome = { readonly means: unknown } | { readonly refusal: RegExp }

/** What was given, the code that gives it, and what has to come of it. */
export type Row = readonly [given: string, act: () => unknown, outcome: Outcome]

/** The code returns this value, or resolves to it. */
export const means = (value: unknown): Outcome => ({ means: value })

/** The code throws or rejects, and `name: message` of its error matches. */
export const refused = (refusal: RegExp): Outcome => ({ refusal })

export function meant(subject: string, rows: readonly Row[]): void {
  describe(subject, () => {
    for (const [given, act, outcome] of rows) {
      if ('means' in outcome) it(`understands ${given}`, async () => assert.deepEqual(await act(), outcome.means))
      else it(`refuses ${given}`, () => assert.rejects(async () => act(), outcome.refusal))
    }
  })
}
