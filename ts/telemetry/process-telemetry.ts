import type { Counter, Histogram, Meter, Tracer } from '@opentelemetry/api'
import { ROOT_CONTEXT, SpanKind, SpanStatusCode, context, propagation, trace } from '@opentelemetry/api'
import type { ProcessEvent } from '../consumer/listener/process-event.js'
import { toError } from '../errors.js'
import { DURATION_BUCKETS, PROCESS, processAttributes, processSpanAttributes } from './attributes.js'
import { PROPERTIES, creationLinks } from './creation-context.js'
import type { Begun } from './follow-channel.js'

/** Spans and metrics of message listeners. */
export class ProcessTelemetry {
  readonly #tracer: Tracer
  readonly #asChild: boolean
  readonly #consumedMessages: Counter
  readonly #duration: Histogram

  constructor(tracer: Tracer, meter: Meter, asChild: boolean) {
    this.#asChild = asChild
    this.#tracer = tracer
    this.#consumedMessages = meter.createCounter('messaging.client.consumed.messages', {
      unit: '{message}',
      description: 'Number of messages that were delivered to the application.'
    })
    this.#duration = meter.createHistogram('messaging.process.duration', {
      unit: 's',
      description: 'Duration of processing operation.',
      advice: { explicitBucketBoundaries: DURATION_BUCKETS }
    })
  }

  /** Starts a span that links to the send spans, and is active while the listener runs. */
  start(event: ProcessEvent): Begun {
    const { messages, topic } = event
    const attributes = { ...processAttributes(event), ...processSpanAttributes(event) }
    const options = { kind: SpanKind.CONSUMER, attributes, links: creationLinks(messages) }
    // The messages of a batch may have different contexts and baggage.
    const sent = messages.length === 1 ? propagation.extract(ROOT_CONTEXT, messages[0]!, PROPERTIES) : ROOT_CONTEXT
    const span = this.#tracer.startSpan(`${PROCESS} ${topic}`, options, this.#asChild ? sent : ROOT_CONTEXT)
    const own = trace.setSpan(sent, span)
    event.within = listener => context.with(own, listener)
    return { span, startMs: performance.now() }
  }

  end(event: ProcessEvent, { span, startMs }: Begun): void {
    const attributes = processAttributes(event)
    if (!event.success) {
      const error = event.error === undefined ? undefined : toError(event.error)
      const type = error?.name ?? 'RECONSUME_LATER'
      attributes['error.type'] = type
      span.setAttribute('error.type', type)
      if (error !== undefined) span.recordException(error)
      span.setStatus({ code: SpanStatusCode.ERROR, message: error?.message ?? 'the listener requested a retry' })
    }
    span.end()
    this.#consumedMessages.add(event.messages.length, attributes)
    this.#duration.record((performance.now() - startMs) / 1_000, attributes)
  }
}
