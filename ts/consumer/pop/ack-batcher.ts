import { coalesced } from '../../timers.js'
import type { Repeatable, Repeater } from './repeat.js'
import type { Checkpoint, Settling } from './transport.js'

/** Bounds the size of a request. */
const MAX_CHECKPOINTS = 512

/** The acknowledgements of one request. */
class Batch implements Repeatable<Checkpoint[]> {
  readonly offsets = new Map<Checkpoint, number[]>()
  settle!: (outcome: Promise<Checkpoint[]>) => void
  readonly sent = new Promise<Checkpoint[]>(resolve => (this.settle = resolve))

  /** @param open the batches that take further acknowledgements */
  constructor(
    readonly brokerName: string,
    public leaseEndMs: number,
    private readonly requests: Settling,
    private readonly open: Set<Batch>
  ) {}

  send(): Promise<Checkpoint[]> {
    this.open.delete(this)
    return this.requests.ack(this.brokerName, this.offsets)
  }

  /**
   * Later acknowledgements join it, so that they keep their order, and an outage costs the same for any number of
   * them. A caller that waits is owed a whole timeout, and so gets a batch of its own.
   */
  paused(): void {
    if (this.leaseEndMs > 0) this.open.add(this)
  }
}

/** Sends the acknowledgements of one event loop iteration as one request to each broker. */
export class AckBatcher {
  readonly #requests: Settling
  readonly #repeater: Repeater
  readonly #sendSoon: () => void
  /** Those that are not sent yet, oldest first. */
  readonly #unsent: Batch[] = []
  /** Those, and the ones that wait to be sent again. */
  readonly #open = new Set<Batch>()

  /** @param sendSoon has {@link send} called after this iteration, for an owner whose own requests leave with them */
  constructor(requests: Settling, repeater: Repeater, sendSoon?: () => void) {
    this.#requests = requests
    this.#repeater = repeater
    this.#sendSoon = sendSoon ?? coalesced(() => this.send())
  }

  /**
   * Returns the promise of the whole batch, with the checkpoints that its broker found expired.
   *
   * @param leaseEndMs see {@link Repeatable.leaseEndMs}
   */
  add(checkpoint: Checkpoint, offset: number, leaseEndMs = 0): Promise<Checkpoint[]> {
    const batch = this.#openBatch(checkpoint.brokerName, leaseEndMs)
    batch.leaseEndMs = Math.max(batch.leaseEndMs, leaseEndMs)
    const offsets = batch.offsets.get(checkpoint)
    if (offsets === undefined) batch.offsets.set(checkpoint, [offset])
    else if (!offsets.includes(offset)) offsets.push(offset)
    return batch.sent
  }

  /** Makes the requests in this tick, so that they share a write with any other request of it. */
  send(): void {
    for (const batch of this.#unsent.splice(0)) batch.settle(this.#repeater.run(batch))
  }

  #openBatch(brokerName: string, leaseEndMs: number): Batch {
    for (const batch of this.#open) {
      const isAlike = batch.brokerName === brokerName && batch.leaseEndMs > 0 === leaseEndMs > 0
      if (isAlike && batch.offsets.size < MAX_CHECKPOINTS) return batch
    }
    const batch = new Batch(brokerName, leaseEndMs, this.#requests, this.#open)
    this.#unsent.push(batch)
    this.#open.add(batch)
    this.#sendSoon()
    return batch
  }
}
