/** Moves a virtual clock through the delays of a consumer's retries. */
import type { RPCHook, Server } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { until } from '../../support/until.js'

/**
 * The clock stands still until the broker has scheduled a retry, and again from a second after the retry is due. So the time
 * between two deliveries does not depend on how fast client and broker run.
 */
export class RetryClock {
  #scheduled = 0

  /** For the consumer whose message fails. */
  readonly rpcHook: RPCHook = {
    doBeforeRequest: () => undefined,
    doAfterResponse: (_address, { code }) => {
      if (code === RequestCode.CONSUMER_SEND_MSG_BACK) this.#scheduled++
    }
  }

  /** Lets each delay pass second by second, so that an early retry shows. `deliveries` includes the first one. */
  async pass(server: Server, delaysInSeconds: readonly number[], deliveries: () => number): Promise<void> {
    for (const [index, delay] of delaysInSeconds.entries()) {
      const retry = index + 1
      await until(`retry ${retry} is scheduled`, () => this.#scheduled >= retry, { everyMs: 5 })
      let seconds = 0
      const hasCome = (): boolean => {
        if (deliveries() > retry) return true
        if (seconds++ <= delay) server.clock.advance('1s')
        return false
      }
      await until(`retry ${retry} has come after ${delay} s`, hasCome, { everyMs: 5 })
    }
  }
}
