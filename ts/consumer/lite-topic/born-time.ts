import { saysPopExpired } from '../../causes.js'
import { BrokerError } from '../../errors.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import { timers } from '../../timers.js'
import type { Pop } from '../pop/source.js'
import { LONG_POLL_MS } from '../pop/source.js'

/** Apache's broker discards a pop this long after its poll should have ended (`PopLiteMessageRequestHeader.java`). */
const GRACE_MS = 500

/**
 * The field `bornTime` of the pops to one broker. For 0 a broker puts in its own time, so the clocks may differ. With
 * authorization, Apache's 5.5.1 keeps the 0 and takes each pop for expired (`PopLiteMessageProcessor.java`). Only such
 * a broker gets the time of this machine.
 */
export class BornTime {
  #isRequired = false

  of(pollMs: number): number {
    if (!this.#isRequired) return 0
    // A pop that does not wait is dated ahead, so that it tolerates the same difference of clocks as a long poll.
    return Date.now() + (pollMs === 0 ? LONG_POLL_MS : 0)
  }

  /**
   * Learns from the response to a pop.
   *
   * @throws BrokerError if the broker takes a pop with a real time for expired
   */
  note({ pollMs, sentMs }: Pop, { code, remark = '' }: RemotingCommand, address: string): void {
    if (code !== ResponseCode.POLLING_TIMEOUT || !saysPopExpired(remark)) return
    // A long poll that ends late gets the same remark.
    if (timers.now() - sentMs >= Math.max(GRACE_MS, pollMs / 2)) return
    if (this.#isRequired) {
      const advice = "the broker's clock is ahead of this machine's: synchronize them"
      throw new BrokerError(code, `${remark} (${advice})`, address, RequestCode.POP_LITE_MESSAGE)
    }
    this.#isRequired = true
  }
}
