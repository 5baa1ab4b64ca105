import type { MeterProvider, TracerProvider } from '@opentelemetry/api'
import { trace } from '@opentelemetry/api'
import { type ProcessEvent, instrumentedCalls } from '../consumer/listener/process-event.js'
import type { Instrumented } from '../diagnostics.js'
import type { SendEvent } from '../producer/send/event.js'
import { instrumentedSends } from '../producer/send/instrumented.js'
import { SCOPE } from './attributes.js'
import { guarded } from './guarded.js'
import { MetricsSource } from './metrics.js'
import { ProcessTelemetry } from './process-telemetry.js'
import { SendTelemetry } from './send-telemetry.js'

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
  /** @default the global one. If that is set later, metrics begin with the next send or listener call */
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
 * | `messaging.system.name` | `rocketmq` |
 * | `messaging.operation.name`, `messaging.operation.type` | `send` |
 * | `messaging.destination.name` | The topic |
 * | `messaging.destination.partition.id` | `brokerName:queueId` |
 * | `messaging.client.id` | `ip@instanceName` |
 * | `messaging.message.id` | The unique id; not for batches |
 * | `messaging.message.body.size` | Bytes before compression |
 * | `messaging.batch.message_count` | Only for batches |
 * | `rocketmq.namespace` | The option `namespace`, or else `namespaceV2`, if one is set |
 * | `rocketmq.message.type` | `normal`, `fifo` (with an ordering key), `delay` or `transaction`; not for batches |
 * | `rocketmq.message.group` | The ordering key, if the message has one; not for batches |
 * | `rocketmq.message.tag`, `.keys`, `.delay_time_level`, `.delivery_timestamp` | If the message has them; not for batches |
 * | `server.address`, `server.port` | The broker of the last attempt |
 * | `error.type` | The broker's response code, or else the error's code, such as `RMQ_TIMEOUT` |
 *
 * A process span has the same attributes for system, operation, topic, partition, client, namespace, id, size, count, ordering key,
 * tag and keys. It adds `messaging.consumer.group.name`, and `error.type` if the call fails.
 *
 * The names that the semantic conventions have deprecated are set too: `messaging.system` beside `messaging.system.name`, and
 * `messaging.rocketmq.*` beside each `rocketmq.*`.
 *
 * A sampler sees the links, and all attributes that are known at the start. The error, and a send's id, partition and server, are
 * added at the end.
 *
 * The metrics of sends and listener calls have the attributes for system, operation, topic, partition and error, and the server or the
 * group. The lag has topic, partition and group. The count of expired messages has only the group.
 *
 * Instrumentation errors go to the API's `diag` logger, and never affect a client.
 */
export function instrument(options: InstrumentOptions = {}): Instrumentation {
  const { tracerProvider, meterProvider, processSpanAsChild = false } = options
  const tracer = (tracerProvider ?? trace.getTracerProvider()).getTracer(SCOPE)
  const metrics = new MetricsSource(meterProvider)
  const sends = new SendTelemetry(tracer, metrics)
  const calls = new ProcessTelemetry(tracer, metrics, processSpanAsChild)
  const onSend = (send: unknown): void => guarded(() => sends.start(send as Instrumented<SendEvent>))
  const onCall = (call: unknown): void => guarded(() => calls.start(call as Instrumented<ProcessEvent>))
  instrumentedSends.subscribe(onSend)
  instrumentedCalls.subscribe(onCall)
  const disable = (): void => {
    instrumentedSends.unsubscribe(onSend)
    instrumentedCalls.unsubscribe(onCall)
    metrics.close()
  }
  return { disable, [Symbol.dispose]: disable }
}
