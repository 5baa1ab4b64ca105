/** A caller's way to the brokers without joining a group. A member would announce a filter, which no handle has. */
import type { ClientInstance } from '../client/client-instance.js'
import { clientRegistry } from '../client/client-registry.js'
import { ClientStatus } from '../client/client-status.js'
import { wrapNamespace } from '../client/namespace.js'
import { checkGroup, checkTopic } from '../client/validators.js'
import type { MemberConfig } from '../consumer/config/options.js'
import { withPushDefaults } from '../consumer/config/options.js'
import { readSimpleConsumerOptions } from '../consumer/pop/options.js'
import type { Target } from './call.js'
import type { Caller, ClientKind } from './callers.js'
import { Problem } from './problem.js'
import type { Place } from './receive/handle.js'

const GROUP = 'rocketmq-native-gateway-settle'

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
  readonly #topics = new Set<string>()

  private constructor({ options }: Caller) {
    const config = readSimpleConsumerOptions({ ...options, consumerGroup: GROUP })
    this.config = withPushDefaults({ ...config, consumeMode: 'POP' })
    this.status = new ClientStatus(config)
    this.instance = clientRegistry.getOrCreate(config, true)
    // As a producer it has its routes kept up to date, also through a failover.
    this.instance.registerProducer(GROUP, {
      publishTopics: () => this.#topics,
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
    this.#topics.add(topic)
    return { topic, group }
  }

  async shutdown(): Promise<void> {
    await this.instance.unregisterProducer(GROUP)
  }
}
