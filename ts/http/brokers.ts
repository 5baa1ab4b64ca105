/** A caller's way to the brokers without joining a group. A member would announce a filter, which no handle has. */
import type { ClientInstance } from '../client/client-instance.js'
import { clientRegistry } from '../client/client-registry.js'
import { ClientStatus } from '../client/client-status.js'
import { wrapNamespace } from '../client/namespace.js'
import { checkGroup, checkTopic } from '../client/validators.js'
import type { MemberConfig } from '../consumer/config/options.js'
import { withPushDefaults } from '../consumer/config/options.js'
import { readSimpleConsumerOptions } from '../consumer/pop/options.js'
import { retryLimitOf } from '../consumer/member/retry-limits.js'
import { PopTransport, Proxies } from '../consumer/pop/transport.js'
import { retryTopicOf } from '../message/topics.js'
import type { Target } from './call.js'
import type { Caller, ClientKind } from './callers.js'
import { Problem } from './problem.js'
import type { Place } from './receive/handle.js'
import { IdleMap } from '../client/idle-map.js'

const GROUP = 'rocketmq-native-gateway-settle'
/** Behind Apache's proxy each group has a connection, which closes by itself when it is idle. */
const MAX_GROUPS = 256

export function noSuchTopic(name: string): Problem {
  return new Problem('not-found', `topic ${name} does not exist; create it, or send a message to it`)
}

export class Brokers {
  static readonly KIND: ClientKind<Brokers> = {
    async start(caller) {
      const brokers = new Brokers(caller)
      await brokers.instance.start()
      return brokers
    }
  }

  readonly instance: ClientInstance
  readonly config: MemberConfig
  readonly status: ClientStatus
  readonly #topics = new IdleMap<true>()
  /** By group, the least recently used first. */
  readonly #proxies = new Map<string, Proxies>()

  private constructor({ options }: Caller) {
    const config = readSimpleConsumerOptions({ ...options, consumerGroup: GROUP })
    this.config = withPushDefaults({ ...config, consumeMode: 'POP' })
    this.status = new ClientStatus(config)
    this.instance = clientRegistry.getOrCreate(config, true)
    // As a producer it has its routes kept up to date, also through a failover.
    this.instance.registerProducer(GROUP, {
      publishTopics: () => this.#topics.keys(),
      forgetIdleTopics: () => this.#topics.forgetIdle(),
      isPublishTopicNeedUpdate: () => false,
      updateTopicRoute: () => undefined,
      status: this.status
    })
  }

  /**
   * Checks the names of a request, and makes sure that the topic's route is known.
   *
   * @throws Problem if the topic does not exist; ConfigError or InvalidArgumentError for an invalid name; RouteError
   */
  async locate(target: Target): Promise<Place> {
    const { instance, config } = this
    const topic = wrapNamespace(config.namespace, target.topic)
    const group = wrapNamespace(config.namespace, target.group)
    checkTopic(topic)
    checkGroup('group', group, 'DEFAULT_CONSUMER')
    if ((instance.routes.get(topic) ?? (await instance.updateTopicRoute(topic))) === undefined) {
      throw noSuchTopic(target.topic)
    }
    this.#topics.set(topic, true)
    return { topic, group }
  }

  /** A transport for one request, which therefore reads the group's limit of retries afresh. */
  transportOf(group: string): PopTransport {
    const { instance } = this
    const { report } = this.status
    const config = { ...this.config, consumerGroup: group }
    const retryLimit = retryLimitOf(instance, config, report)
    const context = { instance, config, report, retryLimit, retryTopic: retryTopicOf(group) }
    return new PopTransport(context, this.#proxiesOf(group))
  }

  async shutdown(): Promise<void> {
    await Promise.all([...this.#proxies.values()].map(proxies => proxies.close()))
    await this.instance.unregisterProducer(GROUP)
  }

  #proxiesOf(group: string): Proxies {
    const proxies = this.#proxies.get(group) ?? new Proxies()
    this.#proxies.delete(group)
    this.#proxies.set(group, proxies)
    if (this.#proxies.size <= MAX_GROUPS) return proxies
    const [oldestGroup, oldest] = this.#proxies.entries().next().value!
    this.#proxies.delete(oldestGroup)
    void oldest.close()
    return proxies
  }
}
