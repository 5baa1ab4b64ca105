/** The ways in which applications receive: the rows of the comparison. */

/**
 * By their names in the requests to a consumer's process, with their titles. Every system's handler is synchronous,
 * unless the title says otherwise.
 */
export const WAYS = {
  parse: 'JSON.parse alone, without a consumer',
  handler: 'a handler that reads nothing',
  fields: 'it reads id, tag, key and a property',
  json: 'it parses the JSON',
  awaited: 'an async handler parses the JSON',
  typed: 'a typed topic, without validation',
  orderly: 'orderly by key',
  traced: 'OpenTelemetry, sampling 1 %',
  loop: 'a for await loop',
  batch: 'a listener of 32 messages',
  batchHandler: 'a batch handler of 500 parses the JSON',
  pop: 'POP with 20 workers'
} as const

export type Way = keyof typeof WAYS

/** A turn of a consumer. The first one starts it. */
export interface ReceiveRequest {
  readonly way: Way
  readonly topic: string
  /** One that nobody used before. */
  readonly group: string
  /** The turn ends after this many messages, or after this time. */
  readonly messages: number
  readonly seconds: number
}

/** What happened in a turn. */
export interface Received {
  readonly messages: number
  readonly seconds: number
}
