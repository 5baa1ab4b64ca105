/** The workloads, and the message bodies that they send. */
import { randomBytes } from 'node:crypto'

/** Producers and consumers that run at once, at a fixed rate. */
export interface Workload {
  readonly name: string
  /** Messages a second over all topics. */
  readonly rate: number
  readonly topics: number
  /** Queues of each topic. */
  readonly queues: number
  /** Consumer groups; each gets every message. */
  readonly groups: number
  readonly body: Buffer
  /** Its warm-up and its measurement take so many times as long as usual. @default 1 */
  readonly durationFactor?: number
  /** Another process drains a backlog meanwhile. The cached one shows how much of the disturbance is not the disk's. */
  readonly backlog?: 'cached' | 'cold'
}

/** 1 KiB that does not compress. */
export const RANDOM_BODY = randomBytes(1024)

/** 16 KiB of order lines, which compress to about a sixth. */
function jsonBody(): Buffer {
  const lines = Array.from({ length: 200 }, (_, line) => ({
    sku: `SKU-${randomBytes(3).toString('hex')}`,
    quantity: 1 + (line % 7),
    price: (line * 7919) % 10_000,
    warehouse: ['north', 'south', 'east'][line % 3],
    status: 'reserved'
  }))
  return Buffer.from(JSON.stringify(lines)).subarray(0, 16 * 1024)
}

/** The workload whose rate is raised to draw latency against rate. */
export const BASE: Workload = { name: '1,000/s', rate: 1_000, topics: 1, queues: 16, groups: 1, body: RANDOM_BODY }

/** The workloads with a fixed rate. */
export const WORKLOADS: readonly Workload[] = [
  BASE,
  { ...BASE, name: '10,000/s', rate: 10_000 },
  { ...BASE, name: '16 KiB JSON, 1,000/s', body: jsonBody() },
  // In the first seconds V8's compiler takes the cores for milliseconds at a time, and that decides the p99.
  { ...BASE, name: '10 groups, 1,000/s', groups: 10, durationFactor: 5 },
  { ...BASE, name: '1,000 topics, 5,000/s', rate: 5_000, topics: 1_000, queues: 1 },
  { ...BASE, name: 'cached backlog, 1,000/s', backlog: 'cached' },
  { ...BASE, name: 'cold backlog, 1,000/s', backlog: 'cold' }
]

/** The rates of the sweep, in messages a second. */
export const SWEEP_RATES: readonly number[] = [1, 2, 5, 10, 20, 50, 100, 200, 400].map(thousands => thousands * 1_000)

/** The p99 that the highest sustained rate must keep, in milliseconds. */
export const P99_LIMIT_MS = 10
