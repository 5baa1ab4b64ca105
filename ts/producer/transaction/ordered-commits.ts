import type { EndTransactionHeader } from '../../client/broker-api.js'
import type { ClientInstance } from '../../client/client-instance.js'
import { idleTimeout } from '../../client/idle-timeout.js'
import { RequestCode } from '../../remoting/request-code.js'

/**
 * Gives each ordering key one commit in flight on Apache's broker. A message joins its queue when it is committed, and
 * that broker serves concurrent commits in any order.
 */
export class OrderedCommits {
  /** By key, its last commit. None of them rejects. */
  readonly #last = new Map<string, Promise<unknown>>()

  /** A proxy drops the first commit, so there the broker's checks decide the order. */
  isNeededAt({ features }: ClientInstance, address: string): boolean {
    const broker = features.latest(address)
    return broker !== undefined && !broker.isProxy && broker.isOwn !== true
  }

  /** @throws the errors of a request; the broker then checks the transaction later */
  async commit(
    instance: ClientInstance,
    address: string,
    key: string,
    header: EndTransactionHeader,
    timeoutMs: number
  ): Promise<void> {
    const request = () =>
      instance.brokerApi.invoke(address, RequestCode.END_TRANSACTION, { ...header }, idleTimeout(timeoutMs))
    const committed = this.#last.get(key)?.then(request) ?? request()
    const ended = Promise.allSettled([committed])
    this.#last.set(key, ended)
    await ended
    if (this.#last.get(key) === ended) this.#last.delete(key)
    await committed
  }
}
