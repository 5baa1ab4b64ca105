import type { GroupSubscriptions } from '../../client/broker-api.js'
import type { ClientInstance } from '../../client/client-instance.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { MessageModel } from '../../client/heartbeat.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { ConfigError, firstOf } from '../../errors.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import { timers } from '../../timers.js'

/** When to look again after members have come or gone: all have sent another heartbeat by then, and another may have been last. */
const LOOK_AGAIN_MS = 500
/** For so long after that, a round looks too: a broker wakes all members when a heartbeat brings other topics than the one before. */
const LOOK_MS = 60_000
/** So many members are named. */
const MAX_NAMES = 5

/** What is subscribed, by topic. */
type Subscriptions = ReadonlyMap<string, SubscriptionData>

/**
 * Notices that members of the group subscribe to different things. Every member gets its share of the queues of every topic,
 * whether it reads them or not, and a broker goes by the last heartbeat of any (`broker/client/ConsumerGroupInfo.java`
 * `#updateSubscription`): so each gets a part of its messages, and pulls are refused now and then.
 */
export class SubscriptionWatch {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #own: () => readonly Subscriptions[]
  readonly #report: ErrorReporter
  #others: readonly string[] = []
  #changedMs = 0
  /** What was reported last; empty while there is nothing to say. */
  #reported = ''
  #asking: Promise<void> | undefined
  #timer: NodeJS.Timeout | undefined

  /** @param own what this member subscribes to, and what brokers may still believe that it does */
  constructor(instance: ClientInstance, group: string, own: () => readonly Subscriptions[], report: ErrorReporter) {
    this.#instance = instance
    this.#group = group
    this.#own = own
    this.#report = report
  }

  /** These are the members of the group, as the broker at `address` lists them; it is asked for more when they have changed. */
  check(address: string, members: readonly string[]): void {
    const others = members.filter(member => member !== this.#instance.clientId)
    if (others.join() === this.#others.join()) {
      const mayDiffer = others.length > 0 && this.#reported === '' && timers.now() - this.#changedMs < LOOK_MS
      if (mayDiffer) void this.#ask(address)
      return
    }
    this.#others = others
    this.#changedMs = timers.now()
    if (others.length === 0) this.#reported = ''
    // While many come and go, the last change is soon enough.
    else if (this.#timer === undefined) void this.#ask(address)
    timers.clearTimeout(this.#timer)
    this.#timer = timers
      .setTimeout(() => {
        this.#timer = undefined
        if (this.#others.length > 0) void this.#ask(address)
      }, LOOK_AGAIN_MS)
      .unref()
  }

  /** A broker does not know what we subscribe to. Returns whether that is because of another member, which is reported then. */
  async explains(address: string): Promise<boolean> {
    if (this.#others.length > 0) await this.#ask(address)
    return this.#reported !== ''
  }

  /** Stops checking. */
  stop(): void {
    timers.clearTimeout(this.#timer)
  }

  #ask(address: string): Promise<void> {
    this.#asking ??= this.#instance.brokerApi
      .getGroupSubscriptions(address, this.#group, this.#instance.waitOptions())
      .then(theirs => this.#compare(theirs))
      // A broker that does not tell, or not us, is no fault: nothing depends on it.
      .catch(() => undefined)
      .finally(() => (this.#asking = undefined))
    return this.#asking
  }

  #compare({ messageModel, subscriptions }: GroupSubscriptions): void {
    const owns = this.#own().map(own => textOf(own.values(), MessageModel.CLUSTERING))
    const theirs = textOf(subscriptions, messageModel)
    const others = firstOf(this.#others, MAX_NAMES)
    const told = `${others} ${theirs} ${owns[0]}`
    if (owns.includes(theirs) || told === this.#reported) return
    this.#reported = told
    const who = this.#others.length === 1 ? others : `one of ${others}`
    const error = new ConfigError(
      `the members of the consumer group ${this.#group} must have the same subscriptions, but this one (${this.#instance.clientId}) ` +
        `subscribes to ${owns[0]}, and another (${who}) to ${theirs}; each gets only a part of its messages: subscribe to the ` +
        'same topics and tags in all of them, or move those that differ to another group'
    )
    this.#report(error, 'comparing the subscriptions of the group')
  }
}

/** `T: TagA || TagB; U: *`, without the retry topic. */
function textOf(
  subscriptions: Iterable<Pick<SubscriptionData, 'topic' | 'subString' | 'tagsSet'>>,
  model: string
): string {
  const texts = [...subscriptions]
    .filter(({ topic }) => !topic.startsWith(RETRY_PREFIX))
    .map(({ topic, subString, tagsSet }) => `${topic}: ${[...tagsSet].sort().join(' || ') || subString}`)
  return `${texts.sort().join('; ') || 'nothing'}${model === MessageModel.BROADCASTING ? ' (broadcasting)' : ''}`
}
