import { it } from 'node:test'

/** A slow matrix is split between `npm run test:interop`, which runs a sample, and `npm run test:long`, which runs the rest. */
export type MatrixPart = 'sample' | 'rest'

/** An `it` that registers only the cases of one part. `sample` matches the names of the cases in the sample. */
export function casesOf(part: MatrixPart, sample: RegExp): (name: string, test: () => Promise<void>) => void {
  return (name, test) => {
    if (sample.test(name) === (part === 'sample')) it(name, test)
  }
}
