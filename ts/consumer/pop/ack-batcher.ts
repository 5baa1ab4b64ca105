import { RETRY_INTERVAL_MS } from '../../client/retry-rule.js'
import { asRocketMQError } from '../../errors.js'
import { pause, timers } from '../../timers.js'
import type { PopCheckpoint, PopRequests } from './requests.js'

/** Bounds the size of a request. */
const MAX_CHECKPOINTS = 512

interface Batch {
  readonly offsets: Map<PopCheckpoint, number[]>
  readonly sent: Promise<PopCheckpoint[]>
}

/** Sends the acknowledgements of one event loop iteration as one request to each broker. */
export class AckBatcher {
  readonly #requests: PopRequests
  readonly #retryForMs: number
  readonly #open = new Map<string, Batch>()

  /** @param retryForMs how long a batch is retried after its first failure, while its broker is unavailable */
  constructor(requests: PopRequests, retryForMs: number) {
    this.#requests = requests
    this.#retryForMs = retryForMs
  }

  /** Returns the promise of the whole batch, with the checkpoints that its broker found expired. */
  add(checkpoint: PopCheckpoint, offset: number): Promise<PopCheckpoint[]> {
    let batch = this.#open.get(checkpoint.brokerName)
    if (batch === undefined || batch.offsets.size === MAX_CHECKPOINTS) {
      const offsets = new Map<PopCheckpoint, number[]>()
      batch = { offsets, sent: this.#send(checkpoint.brokerName, offsets) }
      this.#open.set(checkpoint.brokerName, batch)
    }
    const offsets = batch.offsets.get(checkpoint)
    if (offsets === undefined) batch.offsets.set(checkpoint, [offset])
    else if (!offsets.includes(offset)) offsets.push(offset)
    return batch.sent
  }

  async #send(brokerName: string, offsets: Map<PopCheckpoint, number[]>): Promise<PopCheckpoint[]> {
    await new Promise(resolve => timers.setImmediate(resolve))
    this.#open.delete(brokerName)
    let deadlineMs: number | undefined
    for (;;) {
      try {
        return await this.#requests.ack(brokerName, offsets)
      } catch (error) {
        // Finding out that a connection is dead takes a whole timeout, and a new one may work at once.
        deadlineMs ??= timers.now() + this.#retryForMs
        if (!asRocketMQError(error).retryable || timers.now() + RETRY_INTERVAL_MS >= deadlineMs) throw error
        await pause(RETRY_INTERVAL_MS)
      }
    }
  }
}
