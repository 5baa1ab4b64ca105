import type { Link, TextMapGetter } from '@opentelemetry/api'
import { ROOT_CONTEXT, isSpanContextValid, propagation, trace } from '@opentelemetry/api'

/** A message, to be sent or received. */
interface Carrier {
  readonly properties: ReadonlyMap<string, string>
  getProperty(name: string): string | undefined
}

/** Reads a propagator's fields from a message's properties. */
export const PROPERTIES: TextMapGetter<Carrier> = {
  get: (message, key) => message.getProperty(key),
  keys: message => [...message.properties.keys()]
}

/** Links to the spans whose contexts messages carry. */
export function creationLinks(messages: readonly Carrier[]): Link[] {
  const links: Link[] = []
  for (const message of messages) {
    const found = trace.getSpanContext(propagation.extract(ROOT_CONTEXT, message, PROPERTIES))
    if (found !== undefined && isSpanContextValid(found)) links.push({ context: found })
  }
  return links
}
