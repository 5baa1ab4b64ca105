import type { Span, Tracer } from '@opentelemetry/api'
import { SpanKind, SpanStatusCode, context, propagation, trace } from '@opentelemetry/api'
import type { Instrumented } from '../diagnostics.js'
import type { SendEvent } from '../producer/send/event.js'
import { TRACE_GROUP_PREFIX } from '../trace/trace-context.js'
import { SEND, sendEndAttributes, sendStartAttributes } from './attributes.js'
import { creationLinks, sentContext } from './creation-context.js'
import { guarded } from './guarded.js'
import type { MetricsSource } from './metrics.js'

/** Spans and metrics of sends. */
export class SendTelemetry {
  readonly #tracer: Tracer
  readonly #metrics: MetricsSource

  constructor(tracer: Tracer, metrics: MetricsSource) {
    this.#tracer = tracer
    this.#metrics = metrics
  }

  start(send: Instrumented<SendEvent>): void {
    const { event, onEnd } = send
    // The sends of message trace are not instrumented.
    if (event.producerGroup.startsWith(TRACE_GROUP_PREFIX)) return
    const metrics = this.#metrics.current
    const parent = context.active()
    const links = creationLinks(event.messages.map(sentContext))
    const options = { kind: SpanKind.PRODUCER, attributes: sendStartAttributes(send), links }
    const span = this.#tracer.startSpan(`${SEND} ${event.topic}`, options, parent)
    // The span must end even if the propagator throws.
    guarded(() => propagation.inject(trace.setSpan(parent, span), event.properties))
    if (metrics !== undefined) {
      const startMs = performance.now()
      onEnd.push(() => guarded(() => metrics.sent(event, startMs)))
    }
    if (!span.isRecording()) return span.end()
    onEnd.push(() => guarded(() => endSpan(span, event)))
  }
}

function endSpan(span: Span, event: SendEvent): void {
  const { error } = event
  try {
    span.setAttributes(sendEndAttributes(event))
    if (error === undefined) return
    span.recordException(error)
    span.setStatus({ code: SpanStatusCode.ERROR, message: error.message })
  } finally {
    span.end()
  }
}
