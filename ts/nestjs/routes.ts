import type { MessageHandler } from '@nestjs/microservices'
import { expressionFor } from '../consumer/subscription/tags.js'
import { ConfigError, quoted } from '../errors.js'
import { addressOf } from './wire.js'

/** A pattern with its handler. NestJS chains further handlers of an event to the first. */
export interface Route {
  readonly pattern: string
  readonly handler: MessageHandler
}

/** The handlers of one topic. */
export class TopicRoutes {
  /** The route without a tag gets the messages that no other one does. */
  readonly #byTag = new Map<string | undefined, Route>()

  /** Whether a handler is a `@MessagePattern()`. */
  get takesRequests(): boolean {
    return [...this.#byTag.values()].some(({ handler }) => !handler.isEventHandler)
  }

  /** Selects only the messages that have a handler. */
  get expression(): string {
    return this.#byTag.has(undefined) ? '*' : expressionFor(this.#byTag.keys().filter(tag => tag !== undefined))
  }

  /** @throws ConfigError if the tag has a route */
  add(tag: string | undefined, route: Route): void {
    const other = this.#byTag.get(tag)
    if (other !== undefined) {
      throw new ConfigError(
        `the patterns ${quoted(other.pattern)} and ${quoted(route.pattern)} have the same topic and tag: rename one`
      )
    }
    this.#byTag.set(tag, route)
  }

  find(tag: string | undefined, isRequest: boolean): Route | undefined {
    return this.#routeFor(tag, isRequest) ?? this.#routeFor(undefined, isRequest)
  }

  #routeFor(tag: string | undefined, isRequest: boolean): Route | undefined {
    const route = this.#byTag.get(tag)
    // An event handler would reply before the service that the request is meant for.
    return isRequest && route?.handler.isEventHandler ? undefined : route
  }
}

/** @throws InvalidArgumentError, ConfigError if a pattern is invalid, or two have the same topic and tag */
export function routesByTopic(handlers: ReadonlyMap<string, MessageHandler>): Map<string, TopicRoutes> {
  const topics = new Map<string, TopicRoutes>()
  for (const [pattern, handler] of handlers) {
    const { topic, tags } = addressOf(pattern)
    const routes = topics.get(topic) ?? new TopicRoutes()
    topics.set(topic, routes)
    routes.add(tags, { pattern, handler })
  }
  return topics
}
