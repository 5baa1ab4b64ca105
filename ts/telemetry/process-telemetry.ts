import type { Span, Tracer } from '@opentelemetry/api'
import { ROOT_CONTEXT, SpanKind, SpanStatusCode, context, trace } from '@opentelemetry/api'
import type { ProcessEvent } from '../consumer/listener/process-event.js'
import type { Instrumented } from '../diagnostics.js'
import { toError } from '../errors.js'
import { PROCESS, processErrorType, processStartAttributes } from './attributes.js'
import { creationLinks, sentContext } from './creation-context.js'
import { guarded } from './guarded.js'
import type { MetricsSource } from './metrics.js'

/** Spans and metrics of message listeners. */
export class ProcessTelemetry {
  readonly #tracer: Tracer
  readonly #metrics: MetricsSource
  readonly #asChild: boolean

  constructor(tracer: Tracer, metrics: MetricsSource, asChild: boolean) {
    this.#tracer = tracer
    this.#metrics = metrics
    this.#asChild = asChild
  }

  /** Starts a span that links to the send spans, and is active while the listener runs. */
  start(call: Instrumented<ProcessEvent>): void {
    const { event, onEnd } = call
    const metrics = this.#metrics.current
    const contexts = event.messages.map(sentContext)
    // The messages of a batch may have different contexts and baggage.
    const sent = contexts.length === 1 ? contexts[0]! : ROOT_CONTEXT
    const links = creationLinks(contexts)
    const options = { kind: SpanKind.CONSUMER, attributes: processStartAttributes(call), links }
    const span = this.#tracer.startSpan(`${PROCESS} ${event.topic}`, options, this.#asChild ? sent : ROOT_CONTEXT)
    const own = trace.setSpan(sent, span)
    event.within = listener => context.with(own, listener)
    if (metrics !== undefined) {
      const startMs = performance.now()
      onEnd.push(() => guarded(() => metrics.processed(event, startMs)))
    }
    if (!span.isRecording()) return span.end()
    onEnd.push(() => guarded(() => endSpan(span, event)))
  }
}

function endSpan(span: Span, event: ProcessEvent): void {
  if (!event.success) {
    const error = event.error === undefined ? undefined : toError(event.error)
    span.setAttribute('error.type', processErrorType(event))
    if (error !== undefined) span.recordException(error)
    span.setStatus({ code: SpanStatusCode.ERROR, message: error?.message ?? 'the listener requested a retry' })
  }
  span.end()
}
