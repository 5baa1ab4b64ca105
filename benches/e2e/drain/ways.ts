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
  pop: 'POP with 20 workers'
} as const

export type Way = keyof typeof WAYS

export interface ReceiveRequest {
  readonly way: Way
  readonly topic: string
  /** One that nobody used before. */
  readonly group: string
  /** The number of messages in the topic. */
  readonly backlog: number
  /** The measurement ends after this time, or shortly before the backlog does. */
  readonly seconds: number
  readonly serverPids: readonly number[]
}

/** What happened during the measurement. The times of clients and servers are CPU times. */
export interface Received {
  readonly messages: number
  readonly seconds: number
  readonly clientSeconds: number
  readonly serverSeconds: number
  /** Of clients in Node.js only. */
  readonly mainThreadSeconds?: number
}
