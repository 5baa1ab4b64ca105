import { channel } from 'node:diagnostics_channel'
import { Tracing } from '../diagnostics.js'
import type { RemotingCommand, RemotingRequest } from './types.js'

/**
 * The event of the tracing channel `rocketmq-native:request`, for requests that expect a response, except sends and
 * pulls. The same object is published from start to end.
 */
export interface RequestEvent {
  /** `host:port` of the broker or name server. */
  readonly address: string
  /** `RequestCode`. */
  readonly code: number
  /** Size of the request body, in bytes. */
  readonly bodyBytes: number
  /** Set on completion: the `ResponseCode`, or undefined if no response arrived. */
  responseCode?: number | undefined
  /** Set if no response arrived. */
  error?: unknown
}

/** The event of the channel `rocketmq-native:connection:closed`. */
export interface ConnectionClosedEvent {
  /** `host:port` of the peer. */
  readonly address: string
  /** A description of why the connection closed. */
  readonly reason: string
}

/** `tracing:rocketmq-native:request:start`, `:end`, `:asyncStart`, `:asyncEnd` and `:error`. */
export const requestTracing = new Tracing<RequestEvent>('rocketmq-native:request')

/** `rocketmq-native:connection:closed` */
export const connectionClosed = channel('rocketmq-native:connection:closed')

/** Runs a request, and publishes it on the tracing channel. */
export async function traceRequest(
  address: string,
  { code, body }: RemotingRequest,
  invoke: () => Promise<RemotingCommand>
): Promise<RemotingCommand> {
  const event: RequestEvent = {
    address,
    code,
    bodyBytes: body?.length ?? 0,
    responseCode: undefined,
    error: undefined
  }
  try {
    const response = await requestTracing.run(event, invoke)
    event.responseCode = response.code
    return response
  } catch (error) {
    event.error = error
    throw error
  } finally {
    requestTracing.ended(event)
  }
}
