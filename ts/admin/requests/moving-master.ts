/** Repeats a change while its master moves. Masters move in the first seconds of a cluster and in every restart. */
import type { WaitOptions } from '../../client/name-server-api.js'
import { repeatWhile } from '../../client/wait-out.js'
import { BrokerError, ClientErrorCode, ConnectionError, RouteError, hasCause } from '../../errors.js'
import { ResponseCode } from '../../remoting/request-code.js'

/** How long {@link whileMasterMoves} goes on, and when it begins. */
export interface MasterWait extends WaitOptions {
  /**
   * Also waits for a broker that has no master from the start. Otherwise that fails at once, because the master may be
   * down for good.
   */
  readonly awaitsMissingMaster?: boolean
}

/**
 * Runs `attempt`, and repeats it for up to `timeoutMs` after a broker has said that it is not the master. Then it
 * rejects with the last error.
 *
 * @param attempt has to look up the masters itself. A refused attempt may have taken effect, so it must be safe to
 * repeat.
 */
export function whileMasterMoves<T>(wait: MasterWait, attempt: (isRepeat: boolean) => Promise<T>): Promise<T> {
  const isMove = (error: unknown, isRepeat: boolean): boolean =>
    hasCause(error, 'notMaster') ||
    (wait.awaitsMissingMaster === true && lacksMaster(error)) ||
    (isRepeat && isBetweenMasters(error))
  return repeatWhile(isMove, wait.timeoutMs, attempt)
}

function lacksMaster(error: unknown): boolean {
  return error instanceof RouteError && error.clientErrorCode === ClientErrorCode.BROKER_NOT_EXIST_EXCEPTION
}

/** The former master may have stopped, and the next one refuses changes until a slave has joined it. */
function isBetweenMasters(error: unknown): boolean {
  if (error instanceof BrokerError) return error.responseCode === ResponseCode.SERVICE_NOT_AVAILABLE
  return error instanceof ConnectionError || lacksMaster(error)
}
