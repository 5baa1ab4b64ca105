/** The contents of real messages. RealProducer.java builds the same fields. */
import { randomBytes, randomUUID } from 'node:crypto'
import { IN_FLIGHT, REAL_TOPIC, type Row } from './rows.js'

/**
 * Bodies repeat only after this many bytes, which is further back than any compression of batches or connections looks.
 */
const POOL_BYTES = 8 * 1024 * 1024
/** The lines of an order whose JSON has about 1 KiB, and about 8 KiB. */
const LINES = { small: 9, large: 75 }
export const TAGS = ['created', 'paid', 'packed', 'shipped', 'delivered', 'refunded', 'cancelled', 'returned']

/** What a load process needs to send a row. */
export interface RowRequest {
  readonly row: Row
  readonly topic: string
  readonly inFlight: number
  /** In base64. The driver makes them, so that clients in all languages compress the same JSON. */
  readonly bodies: readonly string[]
}

function order(lineCount: number): Buffer {
  const lines = Array.from({ length: lineCount }, (_, n) => ({
    sku: randomUUID(),
    name: `Green tea, tin of ${n * 10} g`,
    quantity: n % 5,
    price: n * 1.37
  }))
  return Buffer.from(JSON.stringify({ id: randomUUID(), lines }))
}

function poolOf(newBody: () => Buffer): Buffer[] {
  return Array.from({ length: Math.ceil(POOL_BYTES / newBody().length) }, newBody)
}

/** New orders of about 1 KiB of JSON. */
export function smallOrders(): Buffer[] {
  return poolOf(() => order(LINES.small))
}

/** The request for a row, with new bodies. */
export function requestFor(row: Row): RowRequest {
  const lines = row.large ? LINES.large : LINES.small
  const bodies = poolOf(() => (row.shape === 'bare' ? randomBytes(1_024) : order(lines)))
  const { inFlight = IN_FLIGHT } = row
  return { row, topic: REAL_TOPIC, inFlight, bodies: bodies.map(body => body.toString('base64')) }
}

/** The body of the n-th message. */
export function bodiesOf(request: RowRequest): (n: number) => Buffer {
  const bodies = request.bodies.map(text => Buffer.from(text, 'base64'))
  return n => bodies[n % bodies.length]!
}

export const tagOf = (n: number): string => TAGS[n % TAGS.length]!
export const keyOf = (n: number): string => `order-${n}`
export const customerOf = (n: number, customers = 5_000): string => `customer-${n % customers}`
export const tenantOf = (n: number): string => `t${n % 50}`
export const propertiesOf = (n: number) => ({ tenant: tenantOf(n), region: 'eu-west', version: '3' })

/** The bytes of a typical message: its body, and its key, tag and properties as text. */
export function bytesOfMessage(request: RowRequest): number {
  const n = 100_000
  const bodyBytes = bodiesOf(request)(n).length
  if (request.row.shape === 'bare') return bodyBytes
  return bodyBytes + [keyOf(n), tagOf(n), ...Object.entries(propertiesOf(n)).flat()].join('').length
}
