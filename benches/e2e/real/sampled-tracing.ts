import { propagation, trace } from '@opentelemetry/api'
import { ExportResultCode, W3CTraceContextPropagator } from '@opentelemetry/core'
import {
  TracerProvider,
  BatchSpanProcessor,
  type SpanExporter,
  TraceIdRatioBasedSampler
} from '@opentelemetry/sdk-trace'
import { OWN_LIBRARY, loadTelemetry } from './library.js'

/** Traces this process with OpenTelemetry's SDK. Spans are dropped at the exporter, whose cost is not the client's. */
export function traceSampled(share: number, library = OWN_LIBRARY): void {
  const exporter: SpanExporter = {
    export: (_spans, done) => done({ code: ExportResultCode.SUCCESS }),
    shutdown: () => Promise.resolve()
  }
  const sampler = new TraceIdRatioBasedSampler(share)
  trace.setGlobalTracerProvider(new TracerProvider({ sampler, spanProcessors: [new BatchSpanProcessor({ exporter })] }))
  propagation.setGlobalPropagator(new W3CTraceContextPropagator())
  loadTelemetry(library).instrument()
}
