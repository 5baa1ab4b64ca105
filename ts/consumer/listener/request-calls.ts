/** Calls for requests, apart from those for a consumer's other messages. Both come from the same queues. */
import type { BlockingReport, GiveUpOutcome } from '../../client/blocking.js'
import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageList } from '../../message/message-list.js'
import type { Arrivals, HeldMessages, ListenerState } from '../queues/arrivals.js'
import type { Frame } from '../queues/call-stack.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import type { ConsumeServiceOptions, ConcurrentWorker } from './concurrent-service.js'
import { ConsumeConcurrentlyService } from './concurrent-service.js'
import type { ConsumeOrderlyService } from './orderly-service.js'

/** Which messages get calls of their own, and how many at a time. */
export interface RequestCalls {
  readonly concurrency: number
  readonly isRequest: (message: MessageExt) => boolean
}

/** By push consumer. It is read at the consumer's start. */
export const requestCallsOf = new WeakMap<object, RequestCalls>()

/**
 * A request is finished in its queue when its call starts. Otherwise the hand-over of the queue would wait for the
 * call, while the call may wait for another request in that queue. A shutdown still waits for it.
 */
export class RequestService extends ConsumeConcurrentlyService {
  readonly isRequest: RequestCalls['isRequest']

  /** @param options those of the consumer's other calls, which keep the gate up to date */
  constructor(options: ConsumeServiceOptions, { concurrency, isRequest }: RequestCalls) {
    // A call that fails or times out has been reported, and a retry would run a request twice.
    super({ ...options, concurrency, watchGroup: undefined, sendMessageBack: () => Promise.resolve() })
    this.isRequest = isRequest
  }

  protected override assign(worker: ConcurrentWorker): boolean {
    if (!super.assign(worker)) return false
    const source = worker.source!
    this.finish(source.processQueue, worker.messages)
    source.processQueue.ended()
    worker.source = { ...source, processQueue: detached(source.processQueue) }
    return true
  }
}

/** Stands for a queue in which a call has nothing left to finish. */
function detached({ messageQueue, userQueue, stats, heldSinceMs }: HeldMessages): HeldMessages {
  const inert = { dropped: false, offsetReleased: false, remove: () => -1, began() {}, ended() {} }
  return { messageQueue, userQueue, stats, heldSinceMs, ...inert }
}

type EventService = ConsumeConcurrentlyService | ConsumeOrderlyService

/** Passes requests to their service, and all other messages, the events, to the consumer's usual one. */
export class EventsAndRequests implements Arrivals {
  readonly concurrency: number
  readonly maxSpan: number
  readonly #events: EventService
  readonly #requests: RequestService

  constructor(events: EventService, requests: RequestService) {
    this.concurrency = events.concurrency
    this.maxSpan = events.maxSpan
    this.#events = events
    this.#requests = requests
  }

  get overdueCalls(): number {
    return this.#events.overdueCalls + this.#requests.overdueCalls
  }

  /** Idle workers let a pull exceed the memory limit, and it may bring either kind. */
  get idleWorkers(): number {
    return Math.min(this.#events.idleWorkers, this.#requests.idleWorkers)
  }

  get hasDetachedCalls(): boolean {
    return this.#requests.listenerState().calls.length > 0
  }

  get paused(): boolean {
    return this.#events.paused
  }

  get disabledAt(): ReadonlySet<string> {
    return this.#events.disabledAt
  }

  wants(): boolean {
    return this.#events.wants()
  }

  take(messages: MessageList, queue: HeldMessages): void {
    const [events, requests]: [MessageExt[], MessageExt[]] = [[], []]
    for (const message of messages.slice()) (this.#requests.isRequest(message) ? requests : events).push(message)
    if (events.length > 0) this.#events.take(events, queue)
    this.#requests.take(requests, queue)
  }

  async stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    const drained = await Promise.all([this.#events.stop(deadlineMs, signal), this.#requests.stop(deadlineMs, signal)])
    return !drained.includes(false)
  }

  drainOthers(callers: readonly Frame[]): Promise<void> | undefined {
    return this.#events.drainOthers(callers) ?? this.#requests.drainOthers(callers)
  }

  /** Requests are finished at their start, so they leave gaps among the events. */
  finishGaps(queue: ProcessQueue, timeoutMs: number): Promise<void> | undefined {
    return this.#events.finishGaps(queue, timeoutMs)
  }

  endWait(queue: HeldMessages): void {
    this.#events.endWait(queue)
  }

  readmit(): void {
    this.#events.readmit()
    this.#requests.readmit()
  }

  async reserveFor(queue: HeldMessages): Promise<() => void> {
    const releases = await Promise.all([this.#events.reserveFor(queue), this.#requests.reserveFor(queue)])
    return () => releases.forEach(release => release())
  }

  startable(messages: readonly MessageExt[], queue: HeldMessages): readonly MessageExt[] {
    return this.#events.startable(messages, queue)
  }

  /** That of the busier kind. A sum would hide that one of them has no free call. */
  listenerState(): ListenerState {
    const [events, requests] = [this.#events.listenerState(), this.#requests.listenerState()]
    return requests.calls.length / requests.concurrency > events.calls.length / events.concurrency ? requests : events
  }

  consumeDirectly(message: MessageExt): Promise<ConsumeMessageDirectlyResult> {
    return this.#events.consumeDirectly(message)
  }

  blocking(): BlockingReport | undefined {
    return 'blocking' in this.#events ? this.#events.blocking() : undefined
  }

  async giveUp(offsetMsgId: string): Promise<GiveUpOutcome | undefined> {
    return 'giveUp' in this.#events ? this.#events.giveUp(offsetMsgId) : undefined
  }
}
