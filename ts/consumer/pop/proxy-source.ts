import { timers } from '../../timers.js'
import { storeStart } from './proxy-offsets.js'
import type { PopResponse } from './requests.js'
import type { Pop } from './source.js'
import { TopicSource } from './topic-source.js'
import type { Checkpoint } from './transport.js'
import { PROXY_POLL_MS } from './transport.js'

/**
 * A topic that is popped over gRPC, through Apache's proxy. That holds every pop that finds nothing, and does not say
 * so.
 */
export class ProxySource extends TopicSource {
  override readonly canEndPoll = false
  override readonly isBehindProxy = true
  /** See `PopResponse.heldAfterMs`. The source gets a response before its first pop. */
  #heldAfterMs = 0

  /** A receive through a proxy cannot say where to start. */
  async storeStart(): Promise<void> {
    if (!this.isRetryTopic) await storeStart(this.owner.member, this.queues, this.fromFirstOffset)
  }

  override expectedMs(pop: Pop): number {
    return pop.count > 0 ? this.#heldAfterMs : super.expectedMs(pop)
  }

  /** A proxy's poll outlasts a short `receive()`. Its messages would go back each time, just before the next call. */
  override keeps(arrivedMs: number): boolean {
    return super.keeps(arrivedMs) || (!this.owner.sink.renews && timers.now() - arrivedMs < PROXY_POLL_MS)
  }

  protected override responded(pop: Pop, response: PopResponse<Checkpoint>): Promise<void> | void {
    this.#heldAfterMs = response.heldAfterMs!
    return super.responded(pop, response, timers.now() - pop.sentMs > this.#heldAfterMs)
  }
}
