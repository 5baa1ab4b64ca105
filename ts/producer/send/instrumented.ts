import { channel } from 'node:diagnostics_channel'
import type { SendEvent } from './event.js'

/** A send that begins, as this package's own instrumentation gets it. */
export interface InstrumentedSend {
  readonly event: SendEvent
  /** Called when the send has ended. Without any, the event is not kept or updated. */
  readonly onEnd: (() => void)[]
}

/**
 * Publishes an {@link InstrumentedSend}. A subscriber of the public tracing channel has to get the end of every send,
 * whereas
 * one of this channel asks for it, so a span that is not sampled costs nothing after its start.
 */
export const instrumentedSends = channel('rocketmq-native:instrumented-send')
