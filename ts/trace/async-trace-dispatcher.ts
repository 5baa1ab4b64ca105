import type { ErrorReporter } from '../diagnostics.js'
import { BusyError, InvalidArgumentError, toError } from '../errors.js'
import type { TraceContext } from './trace-context.js'
import { RMQ_SYS_TRACE_TOPIC, TRACE_TOPIC_PREFIX } from './trace-context.js'
import type { TraceMessage } from './trace-messages.js'
import { traceMessagesOf } from './trace-messages.js'
import { timers } from '../timers.js'

/** The maximum number of queued records; more are dropped (`traceContextQueue`). */
const MAX_WAITING = 2048
/** The maximum number of records per message, regardless of the options. */
const MAX_BATCH_NUM = 20
/** The maximum time that a record waits for a batch (`flushTraceInterval`). */
const FLUSH_INTERVAL_MS = 5000
/**
 * The maximum number of trace messages in flight; beyond it records wait. Java's bound is the queue of its executor.
 */
const MAX_SENDING = 128

/** The producer through which a dispatcher sends trace messages. */
export interface TraceSender {
  /** Starts it. */
  start(): Promise<void>
  /** Sends one trace message. */
  send(topic: string, body: Buffer, keys: readonly string[]): Promise<void>
  /** Waits for sends in flight until the signal fires, then releases its resources. */
  shutdown(signal: AbortSignal | undefined): Promise<void>
}

/**
 * How records are batched, and their destination.
 *
 * @group Supporting types, not for direct use
 */
export interface TraceDispatcherOptions {
  readonly traceTopic: string | undefined
  readonly traceMsgBatchNum: number
  readonly accessChannel: 'LOCAL' | 'CLOUD'
}

/** Records of one topic for one trace topic. */
interface Group {
  readonly traceTopic: string
  readonly contexts: TraceContext[]
}

/**
 * Collects trace records and sends them in batches (`client/trace/AsyncTraceDispatcher.java`): as soon as there are
 * `traceMsgBatchNum`, else when the last batch was more than five seconds ago. Records are dropped if the queue is
 * full, and failures are reported: tracing neither delays nor fails the traced operation. While records wait for their
 * batch, the process stays alive, so that none is lost on exit (Java has a shutdown hook for that).
 */
export class AsyncTraceDispatcher {
  /** Messages to this topic, and those whose name begins with it, are not traced. */
  readonly traceTopicName: string
  readonly #batchNum: number
  readonly #cloud: boolean
  readonly #sender: TraceSender
  readonly #report: ErrorReporter
  #waiting: TraceContext[] = []
  #sending = 0
  #dropped = 0
  #lastFlushMs = timers.now()
  #timer: NodeJS.Timeout | undefined
  #isSendScheduled = false
  #running = false

  constructor(options: TraceDispatcherOptions, sender: TraceSender, report: ErrorReporter) {
    this.traceTopicName = options.traceTopic ?? RMQ_SYS_TRACE_TOPIC
    this.#batchNum = Math.min(options.traceMsgBatchNum, MAX_BATCH_NUM)
    this.#cloud = options.accessChannel === 'CLOUD'
    this.#sender = sender
    this.#report = report
  }

  /** Starts the sender, and rejects if that fails. Until then, records are dropped. */
  async start(): Promise<void> {
    await this.#sender.start()
    this.#running = true
  }

  /** Queues a record; false if it is dropped. */
  append(context: TraceContext): boolean {
    if (!this.#running) return false
    if (this.#waiting.length >= MAX_WAITING) {
      this.#drop()
      return false
    }
    this.#waiting.push(context)
    if (this.#sending < MAX_SENDING) this.#schedule()
    return true
  }

  /** Sends all queued records. */
  flush(): void {
    timers.clearTimeout(this.#timer)
    this.#timer = undefined
    while (this.#waiting.length > 0) this.#sendBatch()
  }

  /** Sends all queued records, waits until they are sent or the signal fires, and releases its resources. */
  async shutdown(signal?: AbortSignal): Promise<void> {
    if (!this.#running) return
    this.#running = false
    this.flush()
    try {
      await this.#sender.shutdown(signal)
    } catch (error) {
      this.#report(toError(error), 'stopping the message trace')
    }
  }

  #drop(): void {
    // One report for each time the queue fills up.
    if (this.#dropped++ > 0) return
    this.#report(
      new BusyError(`${MAX_WAITING} trace records are queued for ${this.traceTopicName}; further records are dropped`),
      'tracing messages'
    )
  }

  #schedule(): void {
    if (this.#waiting.length < this.#batchNum) {
      const delayMs = Math.max(0, this.#lastFlushMs + FLUSH_INTERVAL_MS - timers.now())
      this.#timer ??= timers.setTimeout(() => this.flush(), delayMs)
    } else if (!this.#isSendScheduled) {
      this.#isSendScheduled = true
      timers.setImmediate(() => this.#sendFullBatches())
    }
  }

  #sendFullBatches(): void {
    this.#isSendScheduled = false
    while (this.#waiting.length >= this.#batchNum && this.#sending < MAX_SENDING) this.#sendBatch()
    this.#rearm()
  }

  #rearm(): void {
    timers.clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#waiting.length > 0 && this.#sending < MAX_SENDING) this.#schedule()
  }

  #sendBatch(): void {
    const batch = this.#waiting.splice(0, this.#batchNum)
    this.#lastFlushMs = timers.now()
    if (this.#waiting.length === 0) this.#dropped = 0
    for (const { traceTopic, contexts } of this.#groups(batch)) {
      for (const message of traceMessagesOf(contexts)) this.#send(traceTopic, message)
    }
  }

  /** One message has records of one topic only (`#sendTraceData`). */
  #groups(batch: readonly TraceContext[]): Iterable<Group> {
    const groups = new Map<string, Group>()
    for (const context of batch) {
      const traceTopic = this.#cloud ? TRACE_TOPIC_PREFIX + context.regionId : this.traceTopicName
      const key = `${context.topic} ${traceTopic}`
      const group = groups.get(key)
      if (group === undefined) groups.set(key, { traceTopic, contexts: [context] })
      else group.contexts.push(context)
    }
    return groups.values()
  }

  #send(traceTopic: string, { data, keys, omittedKeys }: TraceMessage): void {
    if (omittedKeys > 0) this.#report(omittedKeysError(omittedKeys), `sending message trace to ${traceTopic}`)
    this.#sending++
    this.#sender
      .send(traceTopic, Buffer.from(data), [...keys])
      .catch((error: unknown) => this.#report(toError(error), `sending message trace to ${traceTopic}`))
      .finally(() => {
        this.#sending--
        if (this.#running) this.#rearm()
      })
  }
}

function omittedKeysError(count: number): Error {
  return new InvalidArgumentError(
    `a message has more keys than a trace message can carry, so its record is not found by ${count} of them; ` +
      'search by its id, or give it fewer keys'
  )
}
