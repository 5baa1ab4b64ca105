import { ConnectionError } from '../errors.js'
import { timers } from '../timers.js'
import { ResponseCode } from './request-code.js'
import type { RemotingCommand } from './types.js'

/**
 * Retries once if the peer responds GO_AWAY; the channel has then dropped that connection and opens another
 * (`remoting/netty/NettyRemotingClient.java#invokeImpl`). Both attempts together take at most `timeoutMs`.
 *
 * @throws ConnectionError after a second GO_AWAY
 */
export async function retryAfterGoAway(
  address: string,
  timeoutMs: number,
  invoke: (timeoutMs: number) => Promise<RemotingCommand>
): Promise<RemotingCommand> {
  const startMs = timers.now()
  const first = await invoke(timeoutMs)
  const leftMs = startMs + timeoutMs - timers.now()
  if (first.code !== ResponseCode.GO_AWAY || leftMs <= 0) return first
  const second = await invoke(leftMs)
  if (second.code !== ResponseCode.GO_AWAY) return second
  throw goneAwayTwice(address)
}

/** The error after a second GO_AWAY. */
export function goneAwayTwice(address: string): ConnectionError {
  return new ConnectionError(`${address} responded with GO_AWAY twice: it is shutting down`, address)
}
