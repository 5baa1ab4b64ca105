/** Long-running commands use this to go on when a broker restarts, or another replica becomes its master. */
import { repeatWhile } from '../../client/wait-out.js'
import { BrokerError, ConnectionError, RouteError, TimeoutError, hasCause } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { AdminCallOptions, AdminRequests } from './requests.js'

const FAILOVER_MS = 30_000

/** Whether a restart or a failover of a broker explains the error. */
export function isOfFailover(error: unknown): boolean {
  if (error instanceof RouteError) return error.reason !== 'notFound'
  if (error instanceof BrokerError)
    return hasCause(error, 'notMaster') || error.responseCode === ResponseCode.SERVICE_NOT_AVAILABLE
  return error instanceof ConnectionError || error instanceof TimeoutError
}

/** Repeats a step for as long as a failover may take. The step must do no harm if it runs twice. */
export function throughFailover<T>(step: () => Promise<T>): Promise<T> {
  return repeatWhile(isOfFailover, FAILOVER_MS, step)
}

/** The master of a queue. Its address is looked up again after a request has failed as in a failover. */
export class QueueMaster {
  readonly #requests: AdminRequests
  readonly #queue: MessageQueue
  #address: string | undefined

  constructor(requests: AdminRequests, queue: MessageQueue) {
    this.#requests = requests
    this.#queue = queue
  }

  /** @param options they apply to the lookup */
  async call<T>(request: (address: string) => Promise<T>, options: AdminCallOptions = {}): Promise<T> {
    const address = (this.#address ??= await this.#requests.masterAddress(this.#queue, options))
    try {
      return await request(address)
    } catch (error) {
      if (isOfFailover(error)) this.#address = undefined
      throw error
    }
  }
}
