import { tracingChannel } from 'node:diagnostics_channel'
import type { Span } from '@opentelemetry/api'
import { diag } from '@opentelemetry/api'
import { toError } from '../errors.js'

/** A send or a listener call in flight. */
export interface Begun {
  readonly span: Span
  readonly startMs: number
}

/** Gets the events of a tracing channel. */
interface Follower<Event> {
  /** Returns undefined to skip the event. */
  start(event: Event): Begun | undefined
  end(event: Event, begun: Begun): void
}

/** Returns a function that unsubscribes. Work in flight then still reports its end. */
export function followChannel<Event>(name: string, follower: Follower<Event>): () => void {
  const { start, asyncEnd } = tracingChannel(name)
  // The state is kept on the event. A Map's replaced tables would keep finished sends alive until a full garbage collection.
  const slot = Symbol('span')
  type Followed = Event & { [slot]?: Begun | undefined }
  let inFlight = 0
  let isStopped = false
  const onStart = (published: unknown): void =>
    guarded(() => {
      const event = published as Followed
      event[slot] = follower.start(event)
      if (event[slot] !== undefined) inFlight++
    })
  const onEnd = (published: unknown): void => {
    const event = published as Followed
    const begun = event[slot]
    if (begun === undefined) return
    event[slot] = undefined
    if (--inFlight === 0 && isStopped) asyncEnd.unsubscribe(onEnd)
    guarded(() => follower.end(event, begun))
  }
  start.subscribe(onStart)
  asyncEnd.subscribe(onEnd)
  return () => {
    isStopped = true
    start.unsubscribe(onStart)
    if (inFlight === 0) asyncEnd.unsubscribe(onEnd)
  }
}

/** Runs instrumentation, whose errors must not affect a client. */
export function guarded(work: () => void): void {
  try {
    work()
  } catch (error) {
    diag.error(`rocketmq-native: ${toError(error).message}`, error)
  }
}
