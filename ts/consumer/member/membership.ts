import type { ConsumerInner } from '../../client/client-instance.js'
import { ClientLifecycle } from '../../client/client-lifecycle.js'
import type { ClientRegistry } from '../../client/client-registry.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { MessageModel } from '../../client/heartbeat.js'
import { withoutNamespace, wrapNamespace } from '../../client/namespace.js'
import { ServiceState } from '../../client/service-state.js'
import { checkGroup } from '../../client/validators.js'
import { ConfigError, excerpt } from '../../errors.js'
import type { MemberConfig } from '../config/options.js'
import { checkOneTopic, selectsSame } from '../subscription/subscription.js'
import type { ConsumerKind } from './group-member.js'
import { GroupMember } from './group-member.js'
import { ConsumerHooks } from './hooks.js'
import type { TraceConfig } from './message-trace.js'
import { traceConsumed } from './message-trace.js'

/**
 * The options that every kind of consumer has.
 *
 * @group Supporting types, not for direct use
 */
export type GroupConfig = TraceConfig & Pick<MemberConfig, 'consumerGroup' | 'namespace' | 'onError' | 'logger'>

/** How a kind of consumer starts and stops. */
export interface MembershipSteps {
  config(): MemberConfig
  /** @throws ConfigError if the consumer cannot start as it is set up */
  kind(): ConsumerKind
  /** These two replace the methods of the member. */
  join?(member: GroupMember): Promise<void>
  rebalance?(): Promise<boolean>
  /** Replaces what the member's client instance calls. */
  readonly inner?: Partial<ConsumerInner>
  /** The last step of the start, in which the consumer already accepts calls. */
  begin?(): Promise<unknown>
  /** Called before the member leaves. */
  close?(): void
  /** Called after a failed start, which may be repeated with a new member. */
  reset?(): void
}

/** What a consumer keeps from its construction to its shutdown. Each start creates a {@link GroupMember}. */
export class Membership<Config extends GroupConfig = GroupConfig> {
  readonly config: Config
  readonly lifecycle: ClientLifecycle
  readonly hooks: ConsumerHooks
  /** By topic, including the namespace. */
  readonly subscriptions = new Map<string, SubscriptionData>()
  member: GroupMember | undefined

  /** @param what the kind of consumer, for error texts */
  constructor(what: string, config: Config, registry: ClientRegistry, steps: MembershipSteps) {
    this.config = config
    this.lifecycle = new ClientLifecycle(what, config, {
      open: signal => this.#open(registry, steps, signal),
      prepare: () => steps.join?.(this.member!) ?? this.member!.join(this.subscriptions.values()),
      ...(steps.begin && { begin: steps.begin }),
      close: signal => {
        steps.close?.()
        return this.member!.leave(signal)
      },
      reset: () => {
        this.member = undefined
        steps.reset?.()
      }
    })
    this.hooks = new ConsumerHooks(this.lifecycle.status.report)
  }

  /**
   * Before the start, a second subscription to a topic is meant as an addition, but would replace the first. The group
   * would then skip the messages of the first for good.
   *
   * @param isSameOtherwise whether it has the definition and the handlers of the first
   * @throws ConfigError if the topic has another subscription, and `start()` has not been called
   */
  checkFirst(subscription: SubscriptionData, isSameOtherwise: boolean): void {
    const first = this.subscriptions.get(subscription.topic)
    if (first === undefined || this.lifecycle.state !== ServiceState.CREATE_JUST) return
    if (isSameOtherwise && selectsSame(first, subscription)) return
    throw new ConfigError(
      `topic ${withoutNamespace(this.config.namespace, first.topic)} already has a subscription, to ` +
        `'${excerpt(first.subString)}', and a consumer has one for each topic: name all tags in one call, as in ` +
        "'A || B' or with handlers { A: first, B: second }, or call unsubscribe() first to replace it"
    )
  }

  /**
   * After a failed start the listener may be replaced, because it may have been the cause.
   *
   * @throws ClientStateError after `start()`; ConfigError if the consumer has another listener
   */
  checkFirstListener(present: unknown, listener: unknown): void {
    this.lifecycle.checkFresh()
    if (present === undefined || present === listener || this.lifecycle.state !== ServiceState.CREATE_JUST) return
    throw new ConfigError(
      `the consumer of group ${this.config.consumerGroup} already has a listener, which gets all its messages: branch ` +
        'in that listener, or with a PushConsumer pass a handler to subscribe() for each topic'
    )
  }

  subscribe(subscription: SubscriptionData): void {
    this.subscriptions.set(subscription.topic, subscription)
    this.member?.subscribe(subscription)
  }

  /** @throws InvalidArgumentError if it is not the name of a topic */
  unsubscribe(topic: string): void {
    checkOneTopic(topic)
    const wireTopic = wrapNamespace(this.config.namespace, topic)
    this.subscriptions.delete(wireTopic)
    this.member?.unsubscribe(wireTopic)
  }

  /** @throws ClientStateError if the consumer was never started, or its start has failed */
  started(): GroupMember {
    if (this.member === undefined) throw this.lifecycle.notRunning()
    return this.member
  }

  /** @throws ClientStateError if the consumer is not running */
  running(): GroupMember {
    if (this.lifecycle.state !== ServiceState.RUNNING) throw this.lifecycle.notRunning()
    return this.member!
  }

  /** Like {@link running}, but loops may still settle their messages while the shutdown waits for them. */
  notClosed(): GroupMember {
    if (this.started().closed) throw this.lifecycle.notRunning()
    return this.member!
  }

  async #open(registry: ClientRegistry, steps: MembershipSteps, signal: AbortSignal | undefined): Promise<void> {
    const config = steps.config()
    const { consumerGroup, messageModel } = config
    checkGroup('consumerGroup', consumerGroup, 'DEFAULT_CONSUMER')
    const kind = { ...steps.kind(), hooks: this.hooks }
    const instance = registry.getOrCreate(config, messageModel === MessageModel.CLUSTERING)
    const member = await GroupMember.create(instance, config, this.lifecycle.status, kind)
    // Its last client may have left while the offsets of a broadcasting member were read.
    if (instance.ended) return this.#open(registry, steps, signal)
    const inner = { ...member.inner(), ...steps.inner, ...(steps.rebalance && { doRebalance: steps.rebalance }) }
    await this.lifecycle.enter(instance, { consumerGroup }, instance.registerConsumer(consumerGroup, inner), signal)
    this.member = member
    await traceConsumed(this.hooks, this.config, member)
  }
}
