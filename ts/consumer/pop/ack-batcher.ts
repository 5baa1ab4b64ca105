import { coalesced } from '../../timers.js'
import { repeatWhileUnavailable } from './repeat.js'
import type { Checkpoint, Settling } from './transport.js'

/** Bounds the size of a request. */
const MAX_CHECKPOINTS = 512

/** The acknowledgements of one request. */
class Batch {
  readonly offsets = new Map<Checkpoint, number[]>()
  settle!: (outcome: Promise<Checkpoint[]>) => void
  readonly sent = new Promise<Checkpoint[]>(resolve => (this.settle = resolve))

  constructor(readonly brokerName: string) {}
}

/** Sends the acknowledgements of one event loop iteration as one request to each broker. */
export class AckBatcher {
  readonly #requests: Settling
  readonly #retryForMs: number
  readonly #sendSoon: () => void
  /** Those that are not sent yet, oldest first. */
  readonly #batches: Batch[] = []

  /**
   * @param retryForMs how long a batch is retried after its first failure, while its broker is unavailable
   * @param sendSoon has {@link send} called after this iteration, for an owner whose own requests leave with them
   */
  constructor(requests: Settling, retryForMs: number, sendSoon?: () => void) {
    this.#requests = requests
    this.#retryForMs = retryForMs
    this.#sendSoon = sendSoon ?? coalesced(() => this.send())
  }

  /** Returns the promise of the whole batch, with the checkpoints that its broker found expired. */
  add(checkpoint: Checkpoint, offset: number): Promise<Checkpoint[]> {
    const batch = this.#openBatch(checkpoint.brokerName)
    const offsets = batch.offsets.get(checkpoint)
    if (offsets === undefined) batch.offsets.set(checkpoint, [offset])
    else if (!offsets.includes(offset)) offsets.push(offset)
    return batch.sent
  }

  /** Makes the requests in this tick, so that they share a write with any other request of it. */
  send(): void {
    for (const { brokerName, offsets, settle } of this.#batches.splice(0)) {
      settle(repeatWhileUnavailable(this.#retryForMs, () => this.#requests.ack(brokerName, offsets)))
    }
  }

  #openBatch(brokerName: string): Batch {
    for (const batch of this.#batches) {
      if (batch.brokerName === brokerName && batch.offsets.size < MAX_CHECKPOINTS) return batch
    }
    const batch = new Batch(brokerName)
    this.#batches.push(batch)
    this.#sendSoon()
    return batch
  }
}
