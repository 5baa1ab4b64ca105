import { tracingChannel } from 'node:diagnostics_channel'
import type { Counter, Histogram, Meter, MeterProvider, Span, Tracer, TracerProvider } from '@opentelemetry/api'
import {
  SpanKind,
  SpanStatusCode,
  context,
  createNoopMeter,
  diag,
  metrics,
  propagation,
  trace
} from '@opentelemetry/api'
import { toError } from '../errors.js'
import type { SendEvent } from '../producer/send/event.js'
import { TRACE_GROUP_PREFIX } from '../trace/trace-context.js'
import { DURATION_BUCKETS, SEND, endAttributes, metricAttributes, startAttributes } from './attributes.js'
import { ConsumerMetrics } from './consumer-metrics.js'
import { creationLinks } from './creation-context.js'
import { ProcessTelemetry } from './process-telemetry.js'

/**
 * OpenTelemetry for this package, `rocketmq-native/opentelemetry`. Needs `@opentelemetry/api`, which is not installed with
 * it.
 *
 * ```ts
 * import { instrument } from 'rocketmq-native/opentelemetry'
 *
 * instrument() // after the SDK has registered its providers
 * ```
 *
 * @packageDocumentation
 */

/** Options of {@link instrument}. */
export interface InstrumentOptions {
  /** @default the global one */
  readonly tracerProvider?: TracerProvider | undefined
  /** @default the global one at the time of the call */
  readonly meterProvider?: MeterProvider | undefined
  /**
   * Makes each process span a child of its message's send span, so that one trace shows both. A call with several messages
   * still starts its own trace. Links to the send spans are added either way. @default false
   */
  readonly processSpanAsChild?: boolean | undefined
}

/** The handle that {@link instrument} returns. */
export interface Instrumentation extends Disposable {
  /** Stops creating spans and metrics. Spans in progress still end. */
  disable(): void
}

const NAME = 'rocketmq-native'

/**
 * Creates spans and metrics for all producers and push consumers in this process, including existing ones.
 *
 * - Each send gets a span. The global propagator injects its context into the message's properties (`traceparent`,
 *   `tracestate`).
 * - Each listener call gets a span that links to the send spans, and is active while the listener runs.
 * - Metrics count and time sends and listener calls, and report consumer lag.
 *
 * Instrumentation errors go to the API's `diag` logger, and never affect a client.
 */
export function instrument(options: InstrumentOptions = {}): Instrumentation {
  const { tracerProvider, meterProvider, processSpanAsChild = false } = options
  const tracer = (tracerProvider ?? trace.getTracerProvider()).getTracer(NAME)
  const meter = (meterProvider ?? metrics.getMeterProvider()).getMeter(NAME)
  const consumerMetrics = new ConsumerMetrics(meter)
  const ends = [
    follow('rocketmq-native:send', new SendTelemetry(tracer, meter)),
    follow('rocketmq-native:process', new ProcessTelemetry(tracer, meter, processSpanAsChild))
  ]
  const disable = (): void => {
    for (const end of ends) end()
    consumerMetrics.close()
  }
  return { disable, [Symbol.dispose]: disable }
}

/** Gets the events of a tracing channel. */
interface Follower<Event> {
  start(event: Event): void
  end(event: Event): void
  /** Calls back once nothing is in flight. */
  afterLast(callback: () => void): void
}

/** Returns a function that unsubscribes. */
function follow<Event>(name: string, follower: Follower<Event>): () => void {
  const { start, asyncEnd } = tracingChannel(name)
  const onStart = (event: unknown): void => guarded(() => follower.start(event as Event))
  const onEnd = (event: unknown): void => guarded(() => follower.end(event as Event))
  start.subscribe(onStart)
  asyncEnd.subscribe(onEnd)
  return () => {
    start.unsubscribe(onStart)
    // Work in flight still reports its end; later work is not tracked.
    follower.afterLast(() => void asyncEnd.unsubscribe(onEnd))
  }
}

function guarded(work: () => void): void {
  try {
    work()
  } catch (error) {
    diag.error(`${NAME}: ${toError(error).message}`, error)
  }
}

/** A send in flight. */
interface Begun {
  readonly span: Span
  readonly startMs: number
}

/** Spans and metrics of sends. */
class SendTelemetry {
  readonly #tracer: Tracer
  readonly #hasMetrics: boolean
  readonly #sentMessages: Counter
  readonly #duration: Histogram
  readonly #begun = new Map<SendEvent, Begun>()
  #onEmpty: (() => void) | undefined

  constructor(tracer: Tracer, meter: Meter) {
    this.#tracer = tracer
    this.#hasMetrics = meter !== createNoopMeter()
    this.#sentMessages = meter.createCounter('messaging.client.sent.messages', {
      unit: '{message}',
      description: 'Number of messages producer attempted to send to the broker.'
    })
    this.#duration = meter.createHistogram('messaging.client.operation.duration', {
      unit: 's',
      description: 'Duration of messaging operation initiated by a producer or consumer client.',
      advice: { explicitBucketBoundaries: DURATION_BUCKETS }
    })
  }

  start(event: SendEvent): void {
    // The sends of message trace are not instrumented.
    if (event.producerGroup.startsWith(TRACE_GROUP_PREFIX)) return
    const parent = context.active()
    const span = this.#tracer.startSpan(
      `${SEND} ${event.topic}`,
      { kind: SpanKind.PRODUCER, attributes: startAttributes(event), links: creationLinks(event.messages) },
      parent
    )
    this.#begun.set(event, { span, startMs: this.#hasMetrics ? performance.now() : 0 })
    propagation.inject(trace.setSpan(parent, span), event.properties)
  }

  end(event: SendEvent): void {
    const begun = this.#begun.get(event)
    if (begun === undefined) return
    this.#begun.delete(event)
    if (this.#begun.size === 0) this.#onEmpty?.()
    const { span, startMs } = begun
    const { error } = event
    try {
      if (span.isRecording()) {
        span.setAttributes(endAttributes(event))
        if (error !== undefined) {
          span.recordException(error)
          span.setStatus({ code: SpanStatusCode.ERROR, message: error.message })
        }
      }
    } finally {
      span.end()
    }
    if (!this.#hasMetrics) return
    const attributes = metricAttributes(event)
    // Auto-batched messages have a result, but no attempts of their own.
    if (event.attempts > 0 || event.result !== undefined) this.#sentMessages.add(event.messages.length, attributes)
    this.#duration.record((performance.now() - startMs) / 1000, attributes)
  }

  /** Calls back once no send is in flight. */
  afterLast(callback: () => void): void {
    if (this.#begun.size === 0) callback()
    else this.#onEmpty = callback
  }
}
