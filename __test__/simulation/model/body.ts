import { createHash } from 'node:crypto'

const KIB = 1024

/** `ascii` and `unicode` are text that compresses well, and `random` is bytes that do not compress. */
export interface BodySpec {
  readonly kind: 'ascii' | 'unicode' | 'random'
  readonly bytes: number
}

export const SMALL_BODY: BodySpec = { kind: 'ascii', bytes: 20 }

/** Producers compress from 4 KiB on. A `unicode` body of 5 KiB has fewer characters than that. */
const UNUSUAL_BODIES: readonly BodySpec[] = [
  { kind: 'unicode', bytes: 5 * KIB },
  { kind: 'random', bytes: 4 * KIB },
  { kind: 'unicode', bytes: 40 },
  { kind: 'ascii', bytes: 64 * KIB },
  { kind: 'random', bytes: 20 * KIB },
  { kind: 'unicode', bytes: 3 * KIB },
  { kind: 'ascii', bytes: 8 * KIB },
  { kind: 'random', bytes: 66 * KIB },
  { kind: 'random', bytes: 40 },
  { kind: 'unicode', bytes: 70 * KIB },
  { kind: 'random', bytes: 9 * KIB }
]

/** Two small bodies follow each unusual one, which they could overtake while it is compressed. */
export function mixedBody(index: number): BodySpec {
  return index % 3 === 0 ? UNUSUAL_BODIES[(index / 3) % UNUSUAL_BODIES.length]! : SMALL_BODY
}

/** It begins with the id, and all its parts depend on that, so that a mix of two bodies equals neither. */
export function createBody(id: number, { kind, bytes }: BodySpec): string | Buffer {
  const start = `${id} `
  if (kind === 'random') {
    const noise = createHash('shake128', { outputLength: bytes - start.length }).update(start)
    return Buffer.concat([Buffer.from(start), noise.digest()])
  }
  if (kind === 'ascii') return start.padEnd(bytes, start)
  const phrase = `${start}é茶🍵`
  return phrase.repeat(Math.ceil(bytes / Buffer.byteLength(phrase)))
}

export function idOfBody(body: Buffer): number {
  return Number.parseInt(body.toString('latin1', 0, body.indexOf(' ')))
}
