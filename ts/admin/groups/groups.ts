import { InvalidArgumentError, RouteError } from '../../errors.js'
import { compareMessageQueues, compareText } from '../../message/message-queue.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { ResponseBody } from '../requests/response-body.js'
import type { BlockingMessages } from './blocking.js'
import { blockingOfMembers, blockingOfPops } from './blocking.js'
import {
  attributeChanges,
  checkHasLimits,
  checkSupported,
  createGroup,
  fieldChanges,
  isAsWanted,
  newGroup,
  putGroup,
  withoutTopics
} from './group-changes.js'
import { type FindOptions, GROUP_FINDER, GROUP_TABLE, readGroupOrAll } from './group-finder.js'
import type { GroupLimitSettings } from './group-limit-settings.js'
import { setsLimit } from './group-limit-settings.js'
import type { GroupMembers, GroupSubscription } from './group-members.js'
import { readMembers, subscriptionOf } from './group-members.js'
import type { GroupConfig, GroupSettings } from './group-settings.js'
import { checkedGroup, groupConfig, isGroupOfUser } from './group-settings.js'
import { findStarts, storeStarts, withoutDeclaredTopics } from './group-start.js'
import type { GroupTopicSettings } from './group-topic-settings.js'
import type { GroupLag, QueueTimeSpan } from './lag.js'
import { readConsumedTopics, readLag, readTimeSpans } from './lag.js'
import type { LiteGroupSettings } from './lite-group-settings.js'
import { readMemberInfos } from './member-infos.js'
import type { DelayedRetries } from './retry-counts.js'
import { readDelayedRetries } from './retry-counts.js'
import { readPages } from '../requests/pages.js'
import { REPLAY_LOG_PREFIX } from '../dead-letters/replay-log.js'
import type { AdminCallOptions, AdminRequests, BrokerChoice } from '../requests/requests.js'
import { hasResponseCode, isChosen, orIfUnsupported, unlessRefused } from '../requests/requests.js'
import { isNativeBroker } from '../servers/runtime-info.js'
import type { TopicAdmin } from '../topics/topics.js'
import { deadLetterTopicOf, retryTopicOf } from '../../message/topics.js'
import { IdleMap } from '../../client/idle-map.js'

/** The consumer groups of a cluster; `admin.groups`. */
export class GroupAdmin {
  readonly #requests: AdminRequests
  readonly #topics: TopicAdmin
  /** Caches which groups exist, because a lookup reads all groups of Apache's broker. */
  readonly #seen = new IdleMap<true>()

  constructor(requests: AdminRequests, topics: TopicAdmin) {
    this.#requests = requests
    this.#topics = topics
  }

  /**
   * The sorted names of all groups, by default in all clusters.
   *
   * @param options `all` includes system groups
   * @throws RouteError if only slaves are up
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

  /** The settings of all groups on a broker, given by name or address. They are fetched in pages of 2,000. */
  async *configs(broker: string, options: AdminCallOptions = {}): AsyncGenerator<GroupConfig, void, void> {
    const { address } = await this.#requests.broker(broker, options)
    for await (const response of readPages(this.#requests, address, GROUP_TABLE, options)) {
      this.#seen.set(response.text('groupName'), true)
      yield groupConfig(response)
    }
  }

  /** The settings of a group on one broker; undefined when it has none. */
  async config(group: string, broker: string, options: AdminCallOptions = {}): Promise<GroupConfig | undefined> {
    const response = await this.#find(checkedGroup(group), broker, options)
    return response && groupConfig(response)
  }

  /**
   * Creates a group on the selected brokers. It gets every message that is sent from now on, however late its first
   * member starts. On Apache's broker that holds for its `topics`. If only some of the brokers have the group, and with
   * these settings, it completes that creation.
   *
   * @throws InvalidArgumentError if the name or a setting is invalid, or, with the `reason` `'exists'`, if the group
   *   exists on all of the brokers, or on one with other settings; nothing is changed
   * @throws RouteError on Apache's broker if one of `topics` does not exist
   * @throws RouteError if `liteParent` does not exist, BrokerError (29) if it is not a parent, NotSupportedError before Apache's 5.5
   * @throws NotSupportedError for a limit on Apache's broker, BrokerError for one on a lite group while a node runs an
   *   earlier release
   */
  async create(
    group: string,
    settings: GroupSettings & GroupLimitSettings & GroupTopicSettings & LiteGroupSettings = {},
    where: BrokerChoice = {}
  ): Promise<void> {
    const wanted = newGroup(group, settings)
    const brokers = await this.#requests.chosen(where, 'shared')
    const present = await Promise.all(brokers.map(({ address }) => this.#find(group, address, where)))
    const lacking = brokers.filter((_broker, at) => present[at] === undefined)
    const taken = brokers.find(
      (_broker, at) => present[at] && (lacking.length === 0 || !isAsWanted(present[at], wanted))
    )
    if (taken !== undefined) {
      throw new InvalidArgumentError(
        `broker ${taken.brokerName} already has a group ${group}; use update() to change it`,
        { reason: 'exists' }
      )
    }
    await createGroup(this.#requests, wanted, lacking, where)
  }

  /**
   * Changes only the given settings, on the selected brokers. It never moves the group.
   *
   * @param where @default all brokers that have the group
   * @throws RouteError if a selected broker, or every broker, lacks the group; nothing is changed
   * @throws NotSupportedError for a limit on Apache's broker, BrokerError for one on a lite group while a node runs an
   *   earlier release
   */
  async update(
    group: string,
    settings: GroupSettings & GroupLimitSettings & GroupTopicSettings & LiteGroupSettings,
    where: BrokerChoice = {}
  ): Promise<void> {
    const changes = fieldChanges(settings)
    const brokers = await this.#requests.chosenOrAll(where, 'shared')
    const present = await Promise.all(brokers.map(({ address }) => this.#find(checkedGroup(group), address, where)))
    const missing = brokers.filter((_broker, at) => present[at] === undefined)
    if (missing.length === brokers.length || (isChosen(where) && missing.length > 0)) {
      throw new RouteError(`broker ${missing.map(({ brokerName }) => brokerName).join(', ')} has no group ${group}`, {
        reason: 'notFound'
      })
    }
    checkSupported(this.#requests, brokers, settings)
    for (const config of present) if (config) attributeChanges(group, settings, config.textEntries('attributes'))
    const having = brokers.filter(broker => !missing.includes(broker))
    if (setsLimit(settings)) await checkHasLimits(this.#requests, group, having, where)
    const { topics = [] } = settings
    const lacking = topics.length === 0 ? [] : await withoutDeclaredTopics(this.#requests, group, having, where)
    const starts = await findStarts(this.#requests, { group, topics, isNew: false }, lacking, where)
    await Promise.all(
      brokers.map((broker, at) =>
        this.#requests.onMaster(broker, where, async ({ address }, isRepeat) => {
          // The next master may have the change already, and would refuse to remove an attribute again.
          const config = isRepeat ? await this.#find(group, address, { signal: where.signal }) : present[at]
          if (config === undefined) return
          const kept = lacking.includes(broker) ? withoutTopics(settings) : settings
          const attributes = attributeChanges(group, kept, config.textEntries('attributes'))
          await putGroup(this.#requests, address, { ...config.members, ...changes, attributes }, where)
        })
      )
    )
    await storeStarts(this.#requests, group, starts, where)
  }

  /**
   * Deletes a group. Unless `brokers` is given, its retry topic and dead letters are deleted too. If it fails, a part
   * may have been deleted; repeat it.
   *
   * @param options `offsets` also deletes its committed offsets, and on this package's broker its POP retries. Without it,
   * Apache's 5.5 broker at once creates the group again with default settings, unless `autoCreateSubscriptionGroup` is off.
   * @throws RouteError if none of the brokers has the group
   */
  async delete(group: string, options: BrokerChoice & { readonly offsets?: boolean } = {}): Promise<void> {
    const brokers = await this.#requests.chosen(options)
    checkedGroup(group)
    // A finder's request for the current settings would bring back a group that another caller has just deleted.
    const finder = (options as FindOptions)[GROUP_FINDER]
    const present = await Promise.all(
      brokers.map(({ address }) => finder?.find(group, address, options) ?? this.#find(group, address, options))
    )
    const hasGroup = present.some(each => each !== undefined)
    // The offsets that an earlier deletion has kept stay.
    const fields = { groupName: group, cleanOffset: hasGroup && options.offsets === true }
    await Promise.all(
      brokers.map(async broker => {
        // Ours may have made an earlier deletion that its replicas have not confirmed. Apache's would create the group.
        const runtime = hasGroup ? undefined : await unlessRefused(this.#requests.runtimeOf(broker.address, options))
        if (!hasGroup && !(runtime && isNativeBroker(runtime))) return
        await this.#requests.invokeMaster(broker, RequestCode.DELETE_SUBSCRIPTIONGROUP, { fields }, options)
      })
    )
    this.#seen.delete(group)
    const hadTopics = options.brokers === undefined && (await this.#deleteTopicsOf(group, options))
    if (hasGroup || hadTopics) return
    throw new RouteError(`${brokers.map(({ brokerName }) => brokerName).join(', ')} has no group ${group}`, {
      reason: 'notFound'
    })
  }

  /** @returns whether the group had one */
  async #deleteTopicsOf(group: string, { cluster, signal }: BrokerChoice): Promise<boolean> {
    const failures: unknown[] = []
    let hadTopics = false
    for (const topic of [retryTopicOf(group), deadLetterTopicOf(group), REPLAY_LOG_PREFIX + group]) {
      try {
        // Most groups lack some of them, and the caller may have no permission for those.
        await this.#topics.wholeRoute(topic, { signal })
        await this.#topics.delete(topic, { signal, cluster })
        hadTopics = true
      } catch (error) {
        // Group `a_b` shares its retry topic with the POP retries of group `a` on topic `b`, which stay.
        if (hasResponseCode(error, ResponseCode.ILLEGAL_OPERATION)) continue
        // The topic does not exist, or cannot because its name would be too long.
        const isMissing =
          error instanceof RouteError ? error.reason === 'notFound' : error instanceof InvalidArgumentError
        if (!isMissing) failures.push(error)
      }
    }
    if (failures.length > 0) throw failures[0]
    return hadTopics
  }

  /** The connected members; undefined if there are none. */
  async members(group: string, options: AdminCallOptions = {}): Promise<GroupMembers | undefined> {
    const brokers = await this.#requests.brokersOfGroup(checkedGroup(group), options)
    return readMembers(this.#requests, brokers, group, options)
  }

  /**
   * The offsets and lag of a group. Brokers keep no offsets for broadcasting groups.
   *
   * @param options `topic` limits it to one topic, even one that the group has not consumed yet; `cluster` and `brokers` limit it
   *   to those brokers
   * @throws RouteError if the topic does not exist, without `topic` if the group does not, and if a master is down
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
      throw new RouteError(`group ${group} does not exist on any broker`, { reason: 'notFound' })
    }
    return lag
  }

  /**
   * How many pulled messages have failed and wait for their retry. {@link lag} includes a retry only when it is due.
   *
   * @param options `topic` limits it to the messages of one topic
   * @throws RouteError if a master is down
   */
  async delayedRetries(
    group: string,
    options: AdminCallOptions & { readonly topic?: string | undefined } = {}
  ): Promise<DelayedRetries> {
    return readDelayedRetries(this.#requests, checkedGroup(group), options)
  }

  /**
   * The failed messages that an orderly group retries, while their queue or key waits. `admin.messages.giveUp()` makes
   * one a dead letter. The result is empty for a group that is not orderly, and for one that pulls and has no members.
   *
   * @throws RouteError if the group does not exist, or a master is down
   */
  async blocking(group: string, options: AdminCallOptions = {}): Promise<BlockingMessages> {
    const [lag, members] = await Promise.all([this.lag(group, options), this.members(group, options)])
    if (members !== undefined && !lag.pop)
      return blockingOfMembers(await readMemberInfos(this.#requests, group, members, options))
    const [first] = lag.queues
    const config =
      first && (await this.config(group, await this.#requests.masterAddress(first.queue, options), options))
    return blockingOfPops(this.#requests, group, config?.consumeMessageOrderly === true ? lag.queues : [], options)
  }

  /** The sorted topics for which a group has committed offsets. */
  async topics(group: string, options: AdminCallOptions = {}): Promise<string[]> {
    const brokers = await this.#requests.mastersOfGroup(checkedGroup(group), options)
    const topics = await Promise.all(
      brokers.map(({ address }) => readConsumedTopics(this.#requests, address, group, options))
    )
    return [...new Set(topics.flat())].sort(compareText)
  }

  /** A connected group's subscription to a topic; undefined if it has none. */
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

  /** For each queue, the store times of its messages and the age of the group's backlog. */
  async timeSpans(group: string, topic: string, options: AdminCallOptions = {}): Promise<QueueTimeSpan[]> {
    checkedGroup(group)
    const brokers = await this.#requests.mastersOf(topic, options)
    const spans = await Promise.all(
      brokers.map(({ address }) => readTimeSpans(this.#requests, address, group, topic, options))
    )
    return spans.flat().sort((a, b) => compareMessageQueues(a.queue, b.queue))
  }

  /**
   * Gets a group's permission to read a topic on the selected brokers, after setting it if `readable` is given.
   *
   * @returns true if it may read on all of them
   */
  async readable(group: string, topic: string, readable?: boolean, where: BrokerChoice = {}): Promise<boolean> {
    const fields = { group: checkedGroup(group), topic, readable }
    const responses = await Promise.all(
      (await this.#requests.chosen(where, 'shared')).map(async broker => {
        const { body } = await this.#requests.invokeMaster(
          broker,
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
   * Sets whether a group consumes a topic by PULL or by POP, on the selected brokers.
   *
   * @param where for POP, `popShareQueueNum` is the number of other members that share each queue; 0 means all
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
      (await this.#requests.chosen(where, 'shared')).map(broker =>
        this.#requests.invokeMaster(broker, RequestCode.SET_MESSAGE_REQUEST_MODE, { body }, where)
      )
    )
  }

  async #isKnown(group: string, options: AdminCallOptions): Promise<boolean> {
    if (this.#seen.get(group)) return true
    for (const { address } of await this.#requests.chosenForListing({ signal: options.signal })) {
      if ((await this.#find(group, address, options)) !== undefined) return true
    }
    return false
  }

  async #find(group: string, broker: string, options: FindOptions): Promise<ResponseBody | undefined> {
    const { address } = await this.#requests.broker(broker, options)
    const finder = options[GROUP_FINDER]
    if (finder !== undefined) return finder.findCurrent(group, address, options)
    const found = await readGroupOrAll(this.#requests, address, group, options)
    for (const name of found.keys()) this.#seen.set(name, true)
    return found.get(group)
  }
}
