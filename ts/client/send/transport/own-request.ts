import type { RocketMQError } from '../../../errors.js'
import { sendRequest } from '../../../remoting/send-header.js'
import { ALL_ENTRIES, type RemotingCommand, type RequestWaiter } from '../../../remoting/types.js'
import { SOON, timers } from '../../../timers.js'
import { takesReplyEntries } from '../../broker-features.js'
import { MESSAGE_OVERHEAD_BYTES } from '../flow/back-pressure.js'
import type { Transfer, TransferOutcome, Window } from '../flow/window.js'
import { toKeep } from '../model/content.js'
import { outcomeOf } from '../model/result.js'
import { Batch } from './batch.js'
import type { Attempt, Link } from './transport.js'

/** Whether RPC hooks have to see an attempt by itself, or an entry has no room for its fields. */
export function needsOwnRequest(link: Link, { master, content, unusualFields }: Attempt): boolean {
  if (content.reply && !takesReplyEntries(master.features)) return true
  return unusualFields !== undefined || (!master.sharesFrames && link.context.instance.remoting.hasHooks)
}

/** An attempt that cannot be an entry. It leaves in order with the batches. */
export class OwnRequest extends Batch implements RequestWaiter {
  readonly isEnded = true
  readonly hasIdleTimeout: boolean
  readonly #attempt: Attempt
  readonly #startMs = timers.now()
  readonly #window: Window
  readonly #transfer: Transfer
  #token = 0

  constructor(link: Link, attempt: Attempt) {
    super(link)
    attempt.content = toKeep(attempt.content)
    this.hasIdleTimeout = attempt.plan.bulk !== undefined
    this.#attempt = attempt
    this.#window = link.master.window
    this.#transfer = this.#window.begin(attempt.content.bodyBytes + MESSAGE_OVERHEAD_BYTES)
  }

  /** @throws ClientStateError when the connections are closed, and what an RPC hook throws */
  submit(): void {
    const { target, content, requestMs } = this.#attempt
    const { sequence } = this.#attempt
    try {
      this.#transmit(sequence?.next(this.link.master.features) || undefined)
    } catch (error) {
      this.#end('lost')
      throw error
    }
    sequence?.advance()
    if (requestMs === 0) return this.context.backPressure.countUnwritten(1, content.bodyBytes)
    this.positions.keep(this.addPosition(this.#attempt, target, 0), content)
    // An RPC hook may have fired it.
    if (this.hasAbortedSignal) void SOON.then(() => this.handleAbort())
  }

  onResponse(_entry: number, response: RemotingCommand): void {
    this.#window.end(this.#transfer, outcomeOf(response))
    this.responded(0, response)
  }

  onFailed(_entry: number, error: RocketMQError): void {
    if (this.#attempt.requestMs === 0) {
      this.context.oneways.dropped(1, this.link.brokerName, error)
      return this.#endOneway('lost')
    }
    this.#window.end(this.#transfer, 'lost')
    this.takeOut(0).onEnd({ kind: 'failed', error })
  }

  onWritten(): void {
    this.#endOneway('written')
  }

  protected get hasLeft(): boolean {
    return true
  }

  protected abort(): void {
    const { instance } = this.context
    this.ownerAt(0).handleAbort()
    instance.remoting.withdraw(instance.sendAddress(this.address), this.#token, ALL_ENTRIES)
  }

  protected spentMs(): number {
    return timers.now() - this.#startMs
  }

  protected positionEnded(): void {
    this.release()
  }

  #transmit(series: number | undefined): void {
    const { instance, oneways, table } = this.context
    const { target, content, requestMs, unusualFields } = this.#attempt
    const { header, template } = this.link.master
    const to = instance.sendAddress(this.address)
    const more = { ...unusualFields, series, producerId: requestMs > 0 ? header.producerId : undefined }
    const request = sendRequest(header, table.wireQueue(target.mq), content, more)
    if (requestMs > 0) return void (this.#token = instance.remoting.request(to, request, requestMs, this, template))
    oneways.addresses.add(to)
    instance.remoting.invokeOneway(to, request, this, template)
  }

  #endOneway(outcome: TransferOutcome): void {
    this.#end(outcome)
    this.context.backPressure.countUnwritten(-1, -this.#attempt.content.bodyBytes)
  }

  #end(outcome: TransferOutcome): void {
    this.#window.end(this.#transfer, outcome)
    this.release()
  }
}
