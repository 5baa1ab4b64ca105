import type Long from 'long'
import { checkQueue } from '../../client/queue-queries.js'
import { checkNotSystemTopic, checkTopic, isSystemTopic } from '../../client/validators.js'
import { InvalidArgumentError, NotSupportedError, RouteError, hasCause } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues, compareText } from '../../message/message-queue.js'
import { RequestCode } from '../../remoting/request-code.js'
import type { BrokerData, TopicRouteData } from '../../route/topic-route-data.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { ResponseBody } from '../requests/response-body.js'
import type { NameServerAdmin } from '../servers/name-servers.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, BrokerChoice, Reach } from '../requests/requests.js'
import { isChosen, noSuchTopic, orIfUnsupported, unlessRefused } from '../requests/requests.js'
import { isRegistered } from '../requests/roster.js'
import { REPLAY_LOG_PREFIX } from '../dead-letters/replay-log.js'
import { findConfig, readConfig, readConfigs } from './broker-topics.js'
import { type QueueChangeOptions, checkKeysMayMove, readGroupsOf } from './key-order.js'
import type { DroppedMessages, PurgeOptions, TopicStorage } from './retention.js'
import { previewRetention, purgeTopic, readStorage } from './retention.js'
import { putStaticTopic } from './static-topic.js'
import { copyableAttributes, withoutUnchangedAttributes } from './topic-attributes.js'
import type { TopicConfig, TopicSettings, WantedConfig } from './topic-settings.js'
import {
  TOPIC_DEFAULTS,
  checkRetention,
  checkTopicSettings,
  isAsWanted,
  wantedConfig,
  withAllQueuesRead
} from './topic-settings.js'
import { reportUnreached, tellRunningNameServers } from './unreached-name-servers.js'
import { DEAD_LETTER_PREFIX, DEFAULT_TOPIC, RETRY_PREFIX } from '../../message/topics.js'

/** The offset range of a queue (`remoting/protocol/admin/TopicOffset.java`). */
export interface QueueStats {
  readonly queue: MessageQueue
  /** The offset of the oldest stored message. */
  readonly minOffset: Long
  /** The offset of the next message to be stored. */
  readonly maxOffset: Long
  /** The store time of the last message, in milliseconds since the epoch; 0 if there is none. */
  readonly lastUpdateTimestamp: number
}

/** The queues and write rate of a topic (`remoting/protocol/admin/TopicStatsTable.java`). */
export interface TopicStats {
  /** Sorted by broker and queue id. */
  readonly queues: readonly QueueStats[]
  /** Messages stored per second, over the last minute. */
  readonly putTps: number
}

/** One entry of a consume queue (`remoting/protocol/body/ConsumeQueueData.java`). */
export interface QueueEntry {
  readonly physicOffset: Long
  readonly physicSize: number
  /** Java's hash of the tag. */
  readonly tagsCode: string
  readonly msg: string
}

/** The namespace in which name servers keep the brokers of ordered topics. */
export const ORDER_TOPIC_CONFIG = 'ORDER_TOPIC_CONFIG'
const SYSTEM_PREFIXES = [RETRY_PREFIX, DEAD_LETTER_PREFIX, REPLAY_LOG_PREFIX, '%SYS%', '%LMQ%', 'rmq_sys_']

/** The topics of a cluster; `admin.topics`. */
export class TopicAdmin {
  readonly #requests: AdminRequests
  readonly #nameServers: NameServerAdmin

  constructor(requests: AdminRequests, nameServers: NameServerAdmin) {
    this.#requests = requests
    this.#nameServers = nameServers
  }

  /**
   * The sorted names of all topics.
   *
   * @param options `all` includes retry, dead-letter and system topics; `cluster` limits the list to one cluster
   * @throws RouteError while a broker is absent
   */
  async list(
    options: AdminCallOptions & { readonly cluster?: string | undefined; readonly all?: boolean } = {}
  ): Promise<string[]> {
    const { cluster, all = false } = options
    const [topics, system] = await Promise.all([
      cluster === undefined
        ? this.#requests.invokeNameServer(RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER, {}, options)
        : this.#requests.invokeNameServer(RequestCode.GET_TOPICS_BY_CLUSTER, { cluster }, options),
      all ? undefined : this.#requests.invokeNameServer(RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_NS, {}, options),
      // The name servers list only the topics of running brokers.
      unlessRefused(this.#requests.everyBroker(options))
    ])
    // Each cluster and broker has a topic named after it, and each cluster has a reply topic.
    const places = system === undefined ? [] : ResponseBody.parse('the topic list', system.body).texts('topicList')
    const hidden = new Set(places.flatMap(name => [name, `${name}_REPLY_TOPIC`]))
    const names = new Set(ResponseBody.parse('the topic list', topics.body).texts('topicList'))
    return [...names].filter(name => all || (!hidden.has(name) && isOfUser(name))).sort(compareText)
  }

  /**
   * The route of a topic: its queues and brokers, and in `absent` the masters that have just left.
   *
   * @throws RouteError if the topic does not exist, or one of its brokers is absent and the route cannot say so
   */
  route(topic: string, options: AdminCallOptions = {}): Promise<TopicRouteData> {
    checkTopic(topic)
    return this.#routeWithAbsent(topic, options)
  }

  async #routeWithAbsent(topic: string, options: AdminCallOptions): Promise<TopicRouteData> {
    const { route, brokers } = await this.#requests.place(topic, options)
    const isNamed = ({ brokerName }: BrokerData): boolean =>
      route?.absent?.some(({ queues }) => queues.brokerName === brokerName) === true
    if (route !== undefined && brokers.every(broker => isRegistered(broker) || isNamed(broker))) return route
    return this.wholeRoute(topic, options)
  }

  /** As {@link route}, for a caller that does not look at `absent`: it fails for any absent broker. @internal */
  wholeRoute(topic: string, options: AdminCallOptions = {}): Promise<TopicRouteData> {
    checkTopic(topic)
    return this.#requests.route(topic, options)
  }

  /**
   * The offset ranges of a topic's queues. For a static topic, these are the physical queues.
   *
   * @param options `cluster` and `brokers` limit it to those brokers
   * @throws RouteError if it does not exist
   */
  async stats(topic: string, options: BrokerChoice = {}): Promise<TopicStats> {
    checkTopic(topic)
    const brokers = await (isChosen(options)
      ? this.#requests.chosen(options)
      : this.#requests.mastersOf(topic, options))
    const responses = await Promise.all(
      brokers.map(async ({ address }) => {
        const { body } = await this.#requests.invoke(
          address,
          RequestCode.GET_TOPIC_STATS_INFO,
          { fields: { topic } },
          options
        )
        return ResponseBody.parse('the topic stats', body)
      })
    )
    const queues = responses.flatMap(response =>
      response.queues('offsetTable').map(([queue, value]) => queueStats(queue, value))
    )
    return {
      queues: queues.sort((a, b) => compareMessageQueues(a.queue, b.queue)),
      putTps: responses.reduce((sum, response) => sum + response.number('topicPutTps'), 0)
    }
  }

  /**
   * A topic's retention, oldest message and size, on each broker and in total.
   *
   * @throws RouteError if it does not exist, NotSupportedError on Apache's broker
   */
  storage(topic: string, options: AdminCallOptions = {}): Promise<TopicStorage> {
    return readStorage(this.#requests, topic, options)
  }

  /** Its settings on one broker, given by name or address. @throws BrokerError (17) when the broker does not have it */
  async config(topic: string, broker: string, options: AdminCallOptions = {}): Promise<TopicConfig> {
    checkTopic(topic)
    const { address } = await this.#requests.broker(broker, options)
    return readConfig(this.#requests, topic, address, options)
  }

  /** The settings of all topics on a broker. They are fetched in pages of 2,000. */
  async *configs(broker: string, options: AdminCallOptions = {}): AsyncGenerator<TopicConfig, void, void> {
    const { address } = await this.#requests.broker(broker, options)
    yield* readConfigs(this.#requests, address, options)
  }

  /**
   * Creates a topic on the selected brokers. It accepts what {@link config} returns, also for another topic. It
   * leaves out the broker's notes about that topic's messages, such as the attribute `retry.topics`. If only some
   * of the brokers have the topic, and with these settings, it completes that creation.
   *
   * @throws InvalidArgumentError if the name or a setting is invalid, or, with the `reason` `'exists'`, if the topic
   *   exists on all of the brokers, or on one with other settings; nothing is changed. Also as {@link update} does, if
   *   the topic exists on other brokers
   */
  async create(topic: string, settings: TopicSettings = {}, where: QueueChangeOptions = {}): Promise<void> {
    const { topic: _model, ...own }: TopicSettings & { readonly topic?: string } = withAllQueuesRead(topic, settings)
    const config = wantedConfig({ topic, ...TOPIC_DEFAULTS }, { ...own, attributes: copyableAttributes(own) })
    checkTopicSettings(config)
    const brokers = await this.#requests.chosen(where, reachOf(topic, settings))
    const present = await Promise.all(brokers.map(({ address }) => findConfig(this.#requests, topic, address, where)))
    const lacking = brokers.filter((_broker, at) => present[at] === undefined)
    const taken = brokers.find(
      (_broker, at) => present[at] && (lacking.length === 0 || !isAsWanted(present[at], config))
    )
    if (taken !== undefined) {
      throw new InvalidArgumentError(
        `broker ${taken.brokerName} already has a topic ${topic}; use update() to change it`,
        { reason: 'exists' }
      )
    }
    await checkKeysMayMove(this.#requests, topic, where, lacking)
    // Brokers refuse some attributes a second time.
    await this.#put(
      brokers,
      present.map(each => (each ? { ...config, attributes: {} } : config)),
      where
    )
  }

  /**
   * Changes only the given settings, on the selected brokers. It accepts what {@link config} returns. An attribute that
   * the broker sets, such as `lite.first.queues`, may be given only with its present value.
   *
   * @param where @default all brokers that have the topic
   * @throws BrokerError (17) if one of them lacks the topic; nothing is changed
   * @throws InvalidArgumentError for another number of write queues while an orderly group has unfinished messages,
   *   unless `force` is set; nothing is changed
   * @throws InvalidArgumentError if a broker refuses to remove queues; the other settings are changed
   */
  async update(topic: string, settings: TopicSettings, where: QueueChangeOptions = {}): Promise<void> {
    checkTopic(topic)
    const brokers = await this.#toUpdate(topic, settings, where)
    const present = await Promise.all(brokers.map(({ address }) => readConfig(this.#requests, topic, address, where)))
    const changes = withoutUnchangedAttributes(settings, present)
    const configs = present.map(config => wantedConfig(config, withAllQueuesRead(topic, changes, config)))
    for (const config of configs) checkTopicSettings(config)
    if (configs.some(({ writeQueueNums }, at) => writeQueueNums !== present[at]!.writeQueueNums))
      await checkKeysMayMove(this.#requests, topic, where)
    const masters = await this.#put(brokers, configs, where)
    if (
      configs.some(
        (config, at) =>
          config.writeQueueNums < present[at]!.writeQueueNums || config.readQueueNums < present[at]!.readQueueNums
      )
    ) {
      await Promise.all(masters.map((broker, at) => this.#checkQueues(broker, configs[at]!, where)))
    }
  }

  /**
   * The stored messages that are older than a retention, which {@link update} would drop. It uses this machine's clock. For `null`
   * the count can be too high, because messages stay until their file of the log is deleted.
   */
  async previewRetention(
    topic: string,
    retentionMs: number | null,
    where: BrokerChoice = {}
  ): Promise<DroppedMessages> {
    checkTopic(topic)
    checkNotSystemTopic(topic)
    checkRetention(retentionMs)
    return previewRetention(this.#requests, await this.#toUpdate(topic, {}, where), topic, retentionMs, where)
  }

  /**
   * Creates a static topic, whose queue ids are numbered across all brokers, or adds queues to one.
   *
   * @param queues the total number of queues
   * @param where the brokers that get the new queues. @default the only cluster
   * @throws InvalidArgumentError if the topic already has that many queues, or is not static. Also as {@link update} does
   */
  async putStatic(topic: string, queues: number, where: QueueChangeOptions = {}): Promise<void> {
    await putStaticTopic(this.#requests, topic, queues, where)
  }

  /**
   * Permanently deletes a topic and its messages from the brokers, then from the name servers. If it fails, some
   * brokers may have deleted theirs; repeat it.
   *
   * @param options `cluster` limits it to one cluster
   * @throws RouteError if the topic does not exist, InvalidArgumentError for a system topic
   */
  async delete(
    topic: string,
    options: AdminCallOptions & { readonly cluster?: string | undefined } = {}
  ): Promise<void> {
    checkTopic(topic)
    checkNotSystemTopic(topic)
    const requests = this.#requests
    // The route may be gone although an earlier call has not reached every broker, or was undone by a failover.
    const { route } = await requests.place(topic, options)
    const candidates = route?.brokerDatas ?? (await requests.expected(options))
    if (candidates.length === 0)
      throw new RouteError(`topic ${topic} cannot be deleted: no broker is registered; start the brokers`)
    const clusters =
      options.cluster === undefined ? new Set(candidates.map(({ cluster }) => cluster)) : [options.cluster]
    const reach = route?.logicalQueues === undefined ? reachOf(topic) : 'each'
    const brokers = (
      await Promise.all([...clusters].map(cluster => requests.chosen({ ...options, cluster }, reach)))
    ).flat()
    const configs = await Promise.all(
      brokers.map(({ address }) => unlessRefused(findConfig(requests, topic, address, options)))
    )
    // Also where it is missing: only a deletion waits until the replicas have confirmed that.
    await Promise.all(
      brokers.map(broker =>
        requests.invokeMaster(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { fields: { topic } }, options)
      )
    )
    for (const clusterName of clusters) {
      await tellRunningNameServers(requests, `the deletion of topic ${topic}`, address =>
        requests.invoke(address, RequestCode.DELETE_TOPIC_IN_NAMESRV, { fields: { topic, clusterName } }, options)
      )
    }
    // Only an ordered topic needs the permission to change that list. Not every name server has one.
    const order = await orIfUnsupported(
      this.#nameServers.value(ORDER_TOPIC_CONFIG, topic, options),
      async () => undefined
    )
    if (order !== undefined) await this.#nameServers.deleteValue(ORDER_TOPIC_CONFIG, topic, options)
    if (route === undefined && configs.every(config => config === undefined)) throw noSuchTopic(topic)
  }

  /**
   * Drops the messages that were stored before a time, consumed or not, on all brokers of a topic. If it fails, some
   * brokers may have dropped theirs; repeat it. Delayed messages and retries are only counted, unless `includeWaiting`
   * is set.
   *
   * @returns the messages that were dropped, or with `dryRun` those that would be
   * @throws RouteError if the topic does not exist, NotSupportedError if one of the brokers is Apache's; nothing is dropped
   */
  purge(topic: string, options: PurgeOptions): Promise<DroppedMessages> {
    return purgeTopic(this.#requests, topic, options)
  }

  /** The sorted groups that subscribe to a topic or have offsets in it. */
  async groups(topic: string, options: AdminCallOptions = {}): Promise<string[]> {
    checkTopic(topic)
    return readGroupsOf(this.#requests, await this.#requests.mastersOf(topic, options), topic, options)
  }

  /** Reads raw consume queue entries: `count` (default 10) from offset `from` (default 0). */
  async queueEntries(
    queue: MessageQueue,
    options: AdminCallOptions & { readonly from?: Long | number; readonly count?: number } = {}
  ): Promise<QueueEntry[]> {
    const { topic, queueId } = checkQueue(queue)
    const address = await this.#requests.masterAddress(queue, options)
    const fields = { topic, queueId, index: options.from ?? 0, count: options.count ?? 10 }
    const { body } = await this.#requests.invoke(address, RequestCode.QUERY_CONSUME_QUEUE, { fields }, options)
    if (body.length === 0) return []
    return ResponseBody.parse('the consume queue', body)
      .objects('queueData')
      .map(entry => ({
        physicOffset: entry.long('physicOffset'),
        physicSize: entry.number('physicSize'),
        tagsCode: entry.text('tagsCode'),
        msg: entry.text('msg')
      }))
  }

  #toUpdate(topic: string, settings: TopicSettings, where: BrokerChoice): Promise<BrokerAt[]> {
    const reach = reachOf(topic, settings)
    return isChosen(where) ? this.#requests.chosen(where, reach) : this.#requests.mastersOf(topic, where, reach)
  }

  /** Our broker keeps queues that may hold messages, and still reports success. */
  async #checkQueues(
    { brokerName, address }: BrokerAt,
    wanted: WantedConfig,
    options: AdminCallOptions
  ): Promise<void> {
    const { topic, readQueueNums, writeQueueNums } = wanted
    const present = await readConfig(this.#requests, topic, address, options)
    if (present.writeQueueNums === writeQueueNums && present.readQueueNums === readQueueNums) return
    throw new InvalidArgumentError(
      `broker ${brokerName} keeps the ${Math.max(present.readQueueNums, present.writeQueueNums)} queues of topic ${topic}, as they may hold messages: reduce the write queues first, and the read queues after their messages have expired`
    )
  }

  /** `tools/command/topic/UpdateTopicSubCommand.java`. @returns the masters that have confirmed it */
  async #put(
    brokers: readonly BrokerAt[],
    configs: readonly WantedConfig[],
    options: AdminCallOptions
  ): Promise<BrokerAt[]> {
    if (configs.some(({ attributes = {} }) => Object.keys(attributes).length > 0)) {
      this.#requests.require5x(brokers, 'topic attributes, such as message.type')
    }
    const masters = await Promise.all(
      brokers.map((broker, at) =>
        this.#requests.onMaster(broker, options, async (master, isRepeat) => {
          const config = isRepeat ? await this.#stillWanted(master, configs[at]!, options) : configs[at]!
          await this.#putOn(master, config, options)
          return master
        })
      )
    )
    if (configs.some(({ order }) => order)) await this.#listAsOrdered(masters, configs, options)
    return masters
  }

  /**
   * Leaves out the changes of attributes that an earlier attempt has made, because brokers refuse some of them a second
   * time.
   */
  async #stillWanted(master: BrokerAt, config: WantedConfig, options: AdminCallOptions): Promise<WantedConfig> {
    const present = await findConfig(this.#requests, config.topic, master.address, options)
    if (present === undefined) return config
    const open = Object.entries(config.attributes ?? {}).filter(([key, value]) => present.attributes[key] !== value)
    return { ...config, attributes: Object.fromEntries(open) }
  }

  async #putOn({ brokerName, address }: BrokerAt, wanted: WantedConfig, options: AdminCallOptions): Promise<void> {
    const { attributes = {}, ...config } = wanted
    const changes = Object.entries(attributes).map(([key, value]) =>
      value === undefined ? `-${key}` : `+${key}=${value}`
    )
    const fields = {
      ...config,
      defaultTopic: DEFAULT_TOPIC,
      topicFilterType: 'SINGLE_TAG',
      attributes: changes.join(',') || undefined
    }
    try {
      await this.#requests.invoke(address, RequestCode.UPDATE_AND_CREATE_TOPIC, { fields }, options)
    } catch (cause) {
      if (!hasCause(cause, 'noTopicRetention')) throw cause
      throw new NotSupportedError(
        `broker ${brokerName} is Apache's or an earlier release, and cannot give topic ${config.topic} a retention of its own; its fileReservedTime applies to all topics`,
        { cause }
      )
    }
  }

  async #listAsOrdered(
    brokers: readonly BrokerAt[],
    configs: readonly WantedConfig[],
    options: AdminCallOptions
  ): Promise<void> {
    const { topic } = configs[0]!
    // The name servers' list has an entry for each broker. Those of brokers that this call does not change are kept
    // (`DefaultMQAdminExtImpl.java#createOrUpdateOrderConf`).
    const [known, listed] = await Promise.all([
      this.#requests.allBrokers(options),
      this.#nameServers.value(ORDER_TOPIC_CONFIG, topic, options)
    ])
    const parts = new Map(listed?.split(';').map(part => [part.split(':')[0], part]))
    for (const [at, broker] of brokers.entries()) {
      const { brokerName } = known.find(({ brokerAddrs }) => brokerAddrs.get(MASTER_ID) === broker.address) ?? broker
      parts.set(brokerName, `${brokerName}:${configs[at]!.writeQueueNums}`)
    }
    await this.#nameServers.setValue(ORDER_TOPIC_CONFIG, topic, [...parts.values()].join(';'), options)
    await reportUnreached(this.#requests, brokers[0]!, topic, options)
  }
}

function isOfUser(topic: string): boolean {
  return !isSystemTopic(topic) && !SYSTEM_PREFIXES.some(prefix => topic.startsWith(prefix))
}

/** Retries and dead letters belong to one broker, and the name servers list each broker of an ordered topic. */
function reachOf(topic: string, { order }: TopicSettings = {}): Reach {
  return topic.startsWith('%') || isSystemTopic(topic) || order === true ? 'each' : 'shared'
}

function queueStats(queue: MessageQueue, value: unknown): QueueStats {
  const response = new ResponseBody('the topic stats', value)
  return {
    queue,
    minOffset: response.long('minOffset'),
    maxOffset: response.long('maxOffset'),
    lastUpdateTimestamp: response.number('lastUpdateTimestamp')
  }
}
