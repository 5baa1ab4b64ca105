import type { ExtField, RemotingCommand } from './types.js'

/** A request as a hook sees it. Fields that it sets in `extFields` are sent. */
export interface HookedRequest {
  /** Request code. */
  readonly code: number
  /** The header fields by their names on the wire. */
  readonly extFields: Record<string, ExtField>
  readonly body?: Uint8Array
  /** The remark of the request, where it has one. */
  readonly remark?: string | undefined
}

/**
 * Intercepts each request to a broker or name server, and its response (`remoting/RPCHook.java`). Sends use the
 * one-letter field names of SendMessageRequestHeaderV2, and a hook adds a few microseconds to each. Pull responses are
 * passed without their messages. If either method throws, the request fails.
 */
export interface RPCHook {
  /** Called before a request is sent. */
  doBeforeRequest(remoteAddr: string, request: HookedRequest): void
  /** Called for every response, whatever its code. Not called for one-way requests or when no response arrives. */
  doAfterResponse(remoteAddr: string, request: HookedRequest, response: RemotingCommand): void
}
