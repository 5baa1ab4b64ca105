import { InvalidArgumentError, RouteError } from '../errors.js'
import { compareMessageQueues, compareText } from '../message/message-queue.js'
import { RequestCode } from '../remoting/request-code.js'
import { ResponseBody } from './response-body.js'
import type { GroupMembers, GroupSubscription } from './group-members.js'
import { readMembers, subscriptionOf } from './group-members.js'
import type { GroupConfig, GroupSettings } from './group-settings.js'
import { GROUP_DEFAULTS, checkedGroup, givenGroupSettings, groupConfig, isGroupOfUser } from './group-settings.js'
import type { GroupLag, QueueTimeSpan } from './lag.js'
import { readConsumedTopics, readLag, readTimeSpans } from './lag.js'
import { readPages } from './pages.js'
import { REPLAY_LOG_PREFIX } from './replay-log.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, BrokerChoice } from './requests.js'
import { isChosen, orIfUnsupported } from './requests.js'
import type { TopicAdmin } from './topics.js'
import { deadLetterTopicOf, retryTopicOf } from '../message/topics.js'

const GROUP_PAGE = { from: 'groupSeq', most: 'maxGroupNum', total: 'totalGroupNum' }

/** The consumer groups of a cluster; `admin.groups`. */
export class GroupAdmin {
  readonly #requests: AdminRequests
  readonly #topics: TopicAdmin
  /** Groups that a broker was seen to have: looking for one means to read all. */
  readonly #seen = new Set<string>()

  constructor(requests: AdminRequests, topics: TopicAdmin) {
    this.#requests = requests
    this.#topics = topics
  }

  /**
   * The names of all groups that brokers have settings of, sorted; of all clusters, if none is chosen.
   *
   * @param options with `all` those too that brokers have for themselves
   * @throws RouteError when only slaves are up
   */
  async list(options: BrokerChoice & { readonly all?: boolean } = {}): Promise<string[]> {
    const brokers = await this.#requests.chosenForListing(options)
    const names = new Set<string>()
    await Promise.all(
      brokers.map(async ({ address }) => {
        for await (const { group } of this.configs(address, options)) names.add(group)
      })
    )
    return [...names].filter(group => options.all === true || isGroupOfUser(group)).sort(compareText)
  }

  /** The settings of all groups of a broker, given by name or address, asked for in pages of 2,000. */
  async *configs(broker: string, options: AdminCallOptions = {}): AsyncGenerator<GroupConfig, void, void> {
    for await (const response of this.#configBodies(broker, options)) yield groupConfig(response)
  }

  /** The settings of a group on one broker; undefined when it has none. */
  async config(group: string, broker: string, options: AdminCallOptions = {}): Promise<GroupConfig | undefined> {
    const response = await this.#find(checkedGroup(group), broker, options)
    return response && groupConfig(response)
  }

  /**
   * Creates a group on each broker that is chosen.
   *
   * @throws InvalidArgumentError when name or settings are unfit, or a broker has the group already: nothing is changed then
   */
  async create(group: string, settings: GroupSettings = {}, where: BrokerChoice = {}): Promise<void> {
    const wanted = { ...GROUP_DEFAULTS, ...givenGroupSettings(settings), groupName: checkedGroup(group) }
    const brokers = await this.#requests.chosen(where)
    const present = await Promise.all(brokers.map(({ address }) => this.#find(group, address, where)))
    const taken = brokers.find((_broker, at) => present[at] !== undefined)
    if (taken !== undefined) {
      throw new InvalidArgumentError(`broker ${taken.brokerName} has a group ${group} already; update() changes it`)
    }
    this.#checkSupported(brokers, settings)
    await Promise.all(brokers.map(({ address }) => this.#put(address, wanted, where)))
  }

  /**
   * Changes what `settings` names, and nothing else, on the brokers that are chosen.
   *
   * @param where @default all brokers that have the group
   * @throws RouteError when one that is chosen does not have the group, or none has it: nothing is changed then
   */
  async update(group: string, settings: GroupSettings, where: BrokerChoice = {}): Promise<void> {
    const changes = givenGroupSettings(settings)
    const brokers = await this.#requests.chosenOrAll(where)
    const present = await Promise.all(brokers.map(({ address }) => this.#find(checkedGroup(group), address, where)))
    const missing = brokers.filter((_broker, at) => present[at] === undefined)
    if (missing.length === brokers.length || (isChosen(where) && missing.length > 0)) {
      throw new RouteError(`broker ${missing.map(({ brokerName }) => brokerName).join(', ')} has no group ${group}`)
    }
    this.#checkSupported(brokers, changes)
    await Promise.all(
      brokers.map(async ({ address }, at) => {
        const config = present[at]
        // In a request, `attributes` lists changes (`+name`, `-name`); none keeps what the group has.
        if (config !== undefined) await this.#put(address, { ...config.members, ...changes, attributes: {} }, where)
      })
    )
  }

  /**
   * Deletes the settings of a group. When a cluster is meant, not single brokers, its retry topic and its dead letters go too.
   *
   * @param options with `offsets` it also forgets how far it has consumed
   * @throws RouteError when none of the brokers has the group
   */
  async delete(group: string, options: BrokerChoice & { readonly offsets?: boolean } = {}): Promise<void> {
    const brokers = await this.#requests.chosen(options)
    const fields = { groupName: checkedGroup(group), cleanOffset: options.offsets ?? false }
    const present = await Promise.all(brokers.map(({ address }) => this.#find(group, address, options)))
    if (present.every(each => each === undefined)) {
      throw new RouteError(`${brokers.map(({ brokerName }) => brokerName).join(', ')} has no group ${group}`)
    }
    await Promise.all(
      brokers.map(({ address }) =>
        this.#requests.invoke(address, RequestCode.DELETE_SUBSCRIPTIONGROUP, { fields }, options)
      )
    )
    this.#seen.delete(group)
    if (options.brokers !== undefined) return
    for (const topic of [retryTopicOf(group), deadLetterTopicOf(group), REPLAY_LOG_PREFIX + group]) {
      try {
        await this.#topics.delete(topic, {
          signal: options.signal,
          ...(options.cluster && { cluster: options.cluster })
        })
      } catch (error) {
        // The topic does not exist, or cannot because its name would be too long.
        if (!(error instanceof RouteError || error instanceof InvalidArgumentError)) throw error
      }
    }
  }

  /** The members that are connected; undefined when there are none. */
  async members(group: string, options: AdminCallOptions = {}): Promise<GroupMembers | undefined> {
    const brokers = await this.#requests.brokersOfGroup(checkedGroup(group), options)
    return readMembers(this.#requests, brokers, group, options)
  }

  /**
   * How far a group has consumed, and how many messages wait for it. Groups whose members have all messages each keep no offsets at brokers.
   *
   * @param options with `topic` only of this one, also when the group has consumed nothing of it, or is yet to start. With `cluster` or `brokers`
   *   only at these
   * @throws RouteError when nobody knows the topic, or without a topic the group, or when a master is down
   */
  async lag(group: string, options: BrokerChoice & { readonly topic?: string } = {}): Promise<GroupLag> {
    const { topic } = options
    checkedGroup(group)
    const brokers = isChosen(options)
      ? this.#requests.chosen(options)
      : topic === undefined
        ? this.#requests.mastersOfGroup(group, options)
        : this.#requests.mastersOf(topic, options)
    const lag = await readLag(this.#requests, await brokers, group, options)
    if (lag.queues.length === 0 && !(await this.#isKnown(group, options))) {
      throw new RouteError(`no broker knows a group ${group}`)
    }
    return lag
  }

  /** The topics that a group has consumed of, sorted. */
  async topics(group: string, options: AdminCallOptions = {}): Promise<string[]> {
    const brokers = await this.#requests.mastersOfGroup(checkedGroup(group), options)
    const topics = await Promise.all(
      brokers.map(({ address }) => readConsumedTopics(this.#requests, address, group, options))
    )
    return [...new Set(topics.flat())].sort(compareText)
  }

  /** What a connected group wants of a topic; undefined when it does not subscribe to it. */
  async subscription(
    group: string,
    topic: string,
    options: AdminCallOptions = {}
  ): Promise<GroupSubscription | undefined> {
    const fields = { group: checkedGroup(group), topic }
    const brokers = await this.#requests.brokersOf(topic, options)
    const query = async (): Promise<GroupSubscription | undefined> => {
      for (const { address } of brokers) {
        const { body } = await this.#requests.invoke(
          address,
          RequestCode.QUERY_SUBSCRIPTION_BY_CONSUMER,
          { fields },
          options
        )
        const data = ResponseBody.parse('the subscription', body).object('subscriptionData')
        if (data.text('topic') !== '') return subscriptionOf(data)
      }
      return undefined
    }
    return orIfUnsupported(query(), async () => {
      const members = await readMembers(this.#requests, brokers, group, options)
      return members?.subscriptions.find(each => each.topic === topic)
    })
  }

  /** How old the messages of each queue are, and how long the group lets them wait. */
  async timeSpans(group: string, topic: string, options: AdminCallOptions = {}): Promise<QueueTimeSpan[]> {
    checkedGroup(group)
    const brokers = await this.#requests.mastersOf(topic, options)
    const spans = await Promise.all(
      brokers.map(({ address }) => readTimeSpans(this.#requests, address, group, topic, options))
    )
    return spans.flat().sort((a, b) => compareMessageQueues(a.queue, b.queue))
  }

  /**
   * Whether a group may read a topic, on each broker that is chosen; changes that first when `readable` is given.
   *
   * @returns true when it may everywhere
   */
  async readable(group: string, topic: string, readable?: boolean, where: BrokerChoice = {}): Promise<boolean> {
    const fields = { group: checkedGroup(group), topic, readable }
    const responses = await Promise.all(
      (await this.#requests.chosen(where)).map(async ({ address }) => {
        const { body } = await this.#requests.invoke(
          address,
          RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN,
          { fields },
          where
        )
        return ResponseBody.parse('the permission of the group', body).flag('readable')
      })
    )
    return responses.every(Boolean)
  }

  /**
   * Has the members of a group get a topic by PULL or by POP, on each broker that is chosen.
   *
   * @param where with POP, its `popShareQueueNum` says how many other members read a queue too; 0 for all
   */
  async setConsumeMode(
    group: string,
    topic: string,
    mode: 'PULL' | 'POP',
    where: BrokerChoice & { readonly popShareQueueNum?: number } = {}
  ): Promise<void> {
    if (mode !== 'PULL' && mode !== 'POP') throw new InvalidArgumentError('the mode must be PULL or POP')
    const body = { consumerGroup: checkedGroup(group), topic, mode, popShareQueueNum: where.popShareQueueNum ?? 0 }
    await Promise.all(
      (await this.#requests.chosen(where)).map(({ address }) =>
        this.#requests.invoke(address, RequestCode.SET_MESSAGE_REQUEST_MODE, { body }, where)
      )
    )
  }

  #checkSupported(brokers: readonly BrokerAt[], settings: GroupSettings): void {
    for (const name of ['consumeMessageOrderly', 'consumeTimeoutMinute'] as const) {
      if ((settings[name] ?? GROUP_DEFAULTS[name]) !== GROUP_DEFAULTS[name])
        this.#requests.require5x(brokers, `group setting ${name}`)
    }
  }

  async #isKnown(group: string, options: AdminCallOptions): Promise<boolean> {
    if (this.#seen.has(group)) return true
    for (const { address } of await this.#requests.chosenForListing({ signal: options.signal })) {
      if ((await this.#find(group, address, options)) !== undefined) return true
    }
    return false
  }

  async *#configBodies(broker: string, options: AdminCallOptions): AsyncGenerator<ResponseBody, void, void> {
    const { address } = await this.#requests.broker(broker, options)
    const pages = {
      code: RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
      table: 'subscriptionGroupTable',
      names: GROUP_PAGE
    }
    for await (const response of readPages(this.#requests, address, pages, options)) {
      this.#seen.add(response.text('groupName'))
      yield response
    }
  }

  /** Looks through all: a broker that is asked for one (352) creates it (`subscription/SubscriptionGroupManager.java`). */
  async #find(group: string, broker: string, options: AdminCallOptions): Promise<ResponseBody | undefined> {
    for await (const response of this.#configBodies(broker, options))
      if (response.text('groupName') === group) return response
    return undefined
  }

  async #put(address: string, body: object, options: AdminCallOptions): Promise<void> {
    await this.#requests.invoke(address, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, { body }, options)
  }
}
