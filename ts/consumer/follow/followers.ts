import { Backoff } from '../../client/backoff.js'
import type { ClientConfig } from '../../client/client-config.js'
import type { ClientInstance, FollowersInner } from '../../client/client-instance.js'
import { clientRegistry } from '../../client/client-registry.js'
import { ClientStatus } from '../../client/client-status.js'
import { FIRST_CONTACT_MS, waitOut } from '../../client/wait-out.js'
import type { TopicRouteData } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'

const FIRST_PAUSE_MS = 50
/** Apache's name server does not announce a new topic. */
const MISSING_PAUSE_MS = 1_000
const LONGEST_PAUSE_MS = 3_600_000

export interface Follower {
  readonly status: ClientStatus
  /** The route is undefined while the topic does not exist. */
  routeChanged(route: TopicRouteData | undefined): void
}

interface FollowedTopic {
  readonly readers: Set<Follower>
  readonly pause: Backoff
  route: TopicRouteData | undefined
  timer?: NodeJS.Timeout
}

/** The loops over `follow()` that share a client instance, as its one member. It shuts down with the last of them. */
export class Followers implements FollowersInner {
  readonly instance: ClientInstance
  readonly #readers = new Set<Follower>()
  readonly #topics = new Map<string, FollowedTopic>()
  /** Brokers that have responded on their current connection. */
  readonly #connected = new Set<string>()
  #last: { readonly config: ClientConfig; readonly status: ClientStatus } | undefined

  private constructor(instance: ClientInstance) {
    this.instance = instance
  }

  /** Those with these options. Call {@link join} at once. @throws ConfigError */
  static of(config: ClientConfig): Followers {
    const instance = clientRegistry.forFollowers(config)
    return (instance.followers ??= new Followers(instance)) as Followers
  }

  /** Readers with the same `onError` and `logger` share one, so that an outage is not logged for each. */
  statusOf(config: ClientConfig): ClientStatus {
    const last = this.#last
    if (last !== undefined && last.config.onError === config.onError && last.config.logger === config.logger)
      return last.status
    return (this.#last = { config, status: new ClientStatus(config) }).status
  }

  /** Gives the reader the route of its topic, and then each change. @throws RouteError if no name server responds */
  async join(topic: string, reader: Follower): Promise<void> {
    const { instance } = this
    this.#readers.add(reader)
    await instance.start()
    if (!this.#topics.has(topic)) await waitOut(FIRST_CONTACT_MS, () => instance.updateTopicRoute(topic))
    if (!this.#readers.has(reader)) return
    const followed = this.#topics.get(topic) ?? this.#add(topic)
    followed.readers.add(reader)
    reader.routeChanged(followed.route)
  }

  async leave(topic: string, reader: Follower): Promise<void> {
    const followed = this.#topics.get(topic)
    if (followed?.readers.delete(reader) === true && followed.readers.size === 0) {
      timers.clearTimeout(followed.timer)
      this.#topics.delete(topic)
    }
    this.#readers.delete(reader)
    if (this.#readers.size > 0) return
    this.instance.followers = undefined
    await this.instance.shutdownIfUnused()
  }

  subscribedTopics(): Iterable<string> {
    return this.#topics.keys()
  }

  statuses(): ClientStatus[] {
    return Array.from(this.#readers, ({ status }) => status)
  }

  updateTopicRoute(topic: string): void {
    const followed = this.#topics.get(topic)
    // The table keeps its object until the route changes.
    const route = this.instance.routes.get(topic)
    if (followed === undefined || followed.route === route) return
    followed.route = route
    followed.pause.reset()
    this.#lookUpLater(topic, followed)
    for (const reader of followed.readers) reader.routeChanged(route)
  }

  /** A read has failed, so the route may be out of date. */
  failed(topic: string, address: string | undefined): void {
    if (address !== undefined) this.instance.masters.suspect(address)
    const followed = this.#topics.get(topic)!
    if (followed.pause.ms <= MISSING_PAUSE_MS) return
    followed.pause.reset()
    this.#lookUpLater(topic, followed)
  }

  /** Reads stand in for the heartbeats by which other clients learn that an outage is over. */
  responded(address: string): void {
    if (this.#connected.has(address)) return
    this.#connected.add(address)
    this.instance.emit({ type: 'connect', peer: 'broker', address })
  }

  disconnected(address: string, reason: string): void {
    if (this.#connected.delete(address)) this.instance.emit({ type: 'disconnect', peer: 'broker', address, reason })
  }

  #add(topic: string): FollowedTopic {
    const pause = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    const followed = { readers: new Set<Follower>(), pause, route: this.instance.routes.get(topic) }
    this.#topics.set(topic, followed)
    this.#lookUpLater(topic, followed)
    return followed
  }

  /**
   * The brokers of a new topic register one after the other, so a route that has changed is looked up again soon, and
   * then ever more rarely. The timer also keeps the process alive while readers wait for their topic.
   */
  #lookUpLater(topic: string, followed: FollowedTopic): void {
    const pauseMs = Math.min(followed.pause.ms, followed.route === undefined ? MISSING_PAUSE_MS : Infinity)
    timers.clearTimeout(followed.timer)
    followed.timer = timers.setTimeout(() => {
      followed.pause.grow()
      this.#lookUpLater(topic, followed)
      this.instance.refreshRoute(topic, (error, doing) => {
        for (const { status } of followed.readers) status.report(error, doing)
      })
    }, pauseMs)
  }
}
