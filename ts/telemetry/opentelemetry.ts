import type { Counter, Histogram, Meter, MeterProvider, Tracer, TracerProvider } from '@opentelemetry/api'
import { SpanKind, SpanStatusCode, context, createNoopMeter, metrics, propagation, trace } from '@opentelemetry/api'
import type { SendEvent } from '../producer/send/event.js'
import { type InstrumentedSend, instrumentedSends } from '../producer/send/instrumented.js'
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
 * - Each `send` and `sendOneway` gets a PRODUCER span, `send <topic>`. The global propagator injects its context into the
 *   message's properties (`traceparent`, `tracestate`). A message that already has a context keeps it, and the span links to it.
 * - Each listener call gets a CONSUMER span, `process <topic>`, that links to the send spans and is active while the listener runs.
 * - Metrics count and time sends and listener calls, and report consumer lag.
 *
 * | Attribute of a send span | Value |
 * | --- | --- |
 * | `messaging.system` | `rocketmq` |
 * | `messaging.operation.name`, `messaging.operation.type` | `send` |
 * | `messaging.destination.name` | The topic |
 * | `messaging.destination.partition.id` | `brokerName:queueId` |
 * | `messaging.client.id` | `ip@instanceName` |
 * | `messaging.message.id` | The unique id; not for batches |
 * | `messaging.message.body.size` | Bytes before compression |
 * | `messaging.batch.message_count` | Only for batches |
 * | `messaging.rocketmq.message.type` | `normal`, `delay` or `transaction`; not for batches |
 * | `messaging.rocketmq.message.tag`, `.keys`, `.delay_time_level`, `.delivery_timestamp` | If the message has them; not for batches |
 * | `server.address`, `server.port` | The broker of the last attempt |
 * | `error.type` | The broker's response code, or else the error's code, such as `RMQ_TIMEOUT` |
 *
 * A process span has the same attributes for system, operation, topic, partition, client, id, size, count, tag and keys. It adds
 * `messaging.consumer.group.name`, and `error.type` if the call fails. The latest draft of the semantic conventions renames
 * `messaging.rocketmq.*` to `rocketmq.*`.
 *
 * The metrics of sends and listener calls have the attributes for system, operation, topic, partition and error, and the server or the
 * group. The lag has topic, partition and group. The count of expired messages has only the group.
 *
 * Instrumentation errors go to the API's `diag` logger, and never affect a client.
 */
export function instrument(options: InstrumentOptions = {}): Instrumentation {
  const { tracerProvider, meterProvider, processSpanAsChild = false } = options
  const tracer = (tracerProvider ?? trace.getTracerProvider()).getTracer(NAME)
  const meter = (meterProvider ?? metrics.getMeterProvider()).getMeter(NAME)
  const consumerMetrics = new ConsumerMetrics(meter)
  const sends = new SendTelemetry(tracer, meter)
  const onSend = (send: unknown): void => guarded(() => sends.start(send as InstrumentedSend))
  instrumentedSends.subscribe(onSend)
  const stopProcessSpans = followChannel(
    'rocketmq-native:process',
    new ProcessTelemetry(tracer, meter, processSpanAsChild)
  )
  const disable = (): void => {
    instrumentedSends.unsubscribe(onSend)
    stopProcessSpans()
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

  start({ event, onEnd }: InstrumentedSend): void {
    // The sends of message trace are not instrumented.
    if (event.producerGroup.startsWith(TRACE_GROUP_PREFIX)) return
    const parent = context.active()
    const span = this.#tracer.startSpan(
      `${SEND} ${event.topic}`,
      { kind: SpanKind.PRODUCER, attributes: startAttributes(event), links: creationLinks(event.messages) },
      parent
    )
    // The span must end even if the propagator throws.
    guarded(() => propagation.inject(trace.setSpan(parent, span), event.properties))
    if (!this.#hasMetrics && !span.isRecording()) return span.end()
    const begun = { span, startMs: performance.now() }
    onEnd.push(() => guarded(() => this.#end(event, begun)))
  }

  #end(event: SendEvent, { span, startMs }: Begun): void {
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
    if (event.attempts > 0) this.#sentMessages.add(event.messages.length, attributes)
    this.#duration.record((performance.now() - startMs) / 1000, attributes)
  }
}
