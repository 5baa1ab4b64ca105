import { propagation, trace } from '@opentelemetry/api'
import { ExportResultCode, W3CTraceContextPropagator } from '@opentelemetry/core'
import {
  BasicTracerProvider,
  BatchSpanProcessor,
  type SpanExporter,
  TraceIdRatioBasedSampler
} from '@opentelemetry/sdk-trace-base'
import { instrument } from '../../../ts/telemetry/opentelemetry.js'

/** Traces this process with OpenTelemetry's SDK. Spans are dropped at the exporter, whose cost is not the client's. */
export function traceSampled(share: number): void {
  const exporter: SpanExporter = {
    export: (_spans, done) => done({ code: ExportResultCode.SUCCESS }),
    shutdown: () => Promise.resolve()
  }
  const sampler = new TraceIdRatioBasedSampler(share)
  trace.setGlobalTracerProvider(
    new BasicTracerProvider({ sampler, spanProcessors: [new BatchSpanProcessor(exporter)] })
  )
  propagation.setGlobalPropagator(new W3CTraceContextPropagator())
  instrument()
}
