import type { Counter, Histogram, Meter, MeterProvider, Tracer, TracerProvider } from '@opentelemetry/api'
import { SpanKind, SpanStatusCode, context, createNoopMeter, metrics, propagation, trace } from '@opentelemetry/api'
import type { SendEvent } from '../producer/send/event.js'
import { TRACE_GROUP_PREFIX } from '../trace/trace-context.js'
import { DURATION_BUCKETS, SEND, endAttributes, metricAttributes, startAttributes } from './attributes.js'
import { ConsumerMetrics } from './consumer-metrics.js'
import { creationLinks } from './creation-context.js'
import type { Begun } from './follow-channel.js'
import { followChannel, guarded } from './follow-channel.js'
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
    followChannel('rocketmq-native:send', new SendTelemetry(tracer, meter)),
    followChannel('rocketmq-native:process', new ProcessTelemetry(tracer, meter, processSpanAsChild))
  ]
  const disable = (): void => {
    for (const end of ends) end()
    consumerMetrics.close()
  }
  return { disable, [Symbol.dispose]: disable }
}

/** Spans and metrics of sends. */
class SendTelemetry {
  readonly #tracer: Tracer
  readonly #hasMetrics: boolean
  readonly #sentMessages: Counter
  readonly #duration: Histogram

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

  start(event: SendEvent): Begun | undefined {
    // The sends of message trace are not instrumented.
    if (event.producerGroup.startsWith(TRACE_GROUP_PREFIX)) return undefined
    const parent = context.active()
    const span = this.#tracer.startSpan(
      `${SEND} ${event.topic}`,
      { kind: SpanKind.PRODUCER, attributes: startAttributes(event), links: creationLinks(event.messages) },
      parent
    )
    // The span must end even if the propagator throws.
    guarded(() => propagation.inject(trace.setSpan(parent, span), event.properties))
    return { span, startMs: this.#hasMetrics ? performance.now() : 0 }
  }

  end(event: SendEvent, { span, startMs }: Begun): void {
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
}
