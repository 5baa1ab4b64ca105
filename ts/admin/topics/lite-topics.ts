import Long from 'long'
import { checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, NotSupportedError, quoted } from '../../errors.js'
import { checkLiteTopic } from '../../message/lite-topic.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue, compareText } from '../../message/message-queue.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { checkedGroup } from '../groups/group-settings.js'
import { readLiteGroupInfo, readParentInfo } from '../groups/lite-groups.js'
import { readQueue } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { hasResponseCode, orIfUnsupported } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'

/** The messages of a lite topic on one broker. A lite topic is on several brokers only if the parent's queues have changed. */
export interface LiteTopicStats {
  readonly name: string
  readonly brokerName: string
  /** The `liteOffset` of the oldest stored message. */
  readonly minOffset: number
  /** The `liteOffset` of the next message to be stored. */
  readonly maxOffset: number
  /** The store time of the last message, in milliseconds since the epoch. */
  readonly lastTimestamp: number
  /** The unconsumed messages of each lite group that subscribes to it. */
  readonly lag: Readonly<Record<string, number>>
}

/** Which lite topics `list()` returns. */
export interface LiteTopicListOptions extends AdminCallOptions {
  /** Only names that begin with this. @default all */
  readonly prefix?: string | undefined
  /** The `next` of the previous page. Without `byLag` that is a name. @default the first page */
  readonly after?: string | undefined
  /** Reports the lag of this lite group only. @default every lite group of the parent */
  readonly group?: string | undefined
  /**
   * Sorts by the largest lag of any group, instead of by name. A name whose lag changes between two pages may be on
   * both or on neither.
   * @default false
   */
  readonly byLag?: boolean | undefined
  /** The number of lite topics, from 1 to 10,000. @default 100 */
  readonly max?: number | undefined
}

/** A page of a parent's lite topics. */
export interface LiteTopicPage {
  /** The lite topics that have the prefix, summed over the brokers. */
  readonly total: number
  readonly liteTopics: readonly LiteTopicStats[]
  /** The `after` of the next page, which may be empty. Absent on the last page, and on Apache's broker. */
  readonly next?: string
}

/** One lite topic. */
export interface LiteTopicDetails {
  /** Empty if it has no messages. */
  readonly brokers: readonly LiteTopicStats[]
  /** Sorted by group. The `clientId` of a wildcard group is `*`. */
  readonly subscribers: readonly { readonly group: string; readonly clientId: string }[]
}

/** The most lite topics that a broker lists at once. */
const MAX_LISTED = 10_000

/** What one broker lists. `sortLag` is what it has sorted a name by, if it can continue after that name. */
interface BrokerPage {
  readonly total: number
  readonly listed: readonly { readonly stats: LiteTopicStats; readonly sortLag?: number }[]
}

/** The lite topics of a parent topic; `admin.liteTopics`. */
export class LiteTopicAdmin {
  readonly #requests: AdminRequests

  constructor(requests: AdminRequests) {
    this.#requests = requests
  }

  /**
   * A page of the lite topics that have messages, from all brokers of the parent. Each call makes the brokers scan all of them.
   *
   * @throws RouteError if the topic does not exist, BrokerError (29) if it is not a parent or the group is not its lite group
   * @throws NotSupportedError on Apache's broker, unless `group` and `byLag` are given without `prefix`; it lists only lite topics with lag
   */
  async list(parent: string, options: LiteTopicListOptions = {}): Promise<LiteTopicPage> {
    checkTopic(parent)
    const { group, byLag = false, max = 100 } = options
    if (!Number.isInteger(max) || max < 1 || max > MAX_LISTED)
      throw new InvalidArgumentError(`max must be a whole number from 1 to ${MAX_LISTED}, not ${quoted(max)}`)
    if (group !== undefined) checkedGroup(group)
    const brokers = await this.#requests.mastersOf(parent, options)
    const pages = await Promise.all(
      brokers.map(broker =>
        orIfUnsupported(this.#listAt(broker, parent, max, options), () => this.#laggingAt(broker, parent, max, options))
      )
    )
    const total = pages.reduce((sum, page) => sum + page.total, 0)
    const sorted = pages
      .flatMap(page => page.listed)
      .map(({ stats, sortLag }) => ({ stats, sortLag, lag: byLag ? (sortLag ?? largestLag(stats)) : 0 }))
      .sort((a, b) => b.lag - a.lag || compareText(a.stats.name, b.stats.name))
    const cursors = sorted.map(({ stats, lag }) => (byLag ? `${lag}:${stats.name}` : stats.name))
    const all = sorted.map(({ stats }) => stats)
    const next = cursors[max - 1]
    if (next === undefined || total === max) return { total, liteTopics: all }
    if (byLag && sorted.some(({ sortLag }) => sortLag === undefined)) return { total, liteTopics: all.slice(0, max) }
    // The next page starts after this name, so its rows on other brokers belong to this one.
    return { total, liteTopics: all.filter((_, at) => at < max || cursors[at] === next), next }
  }

  /**
   * The offsets, lag and subscribers of one lite topic.
   *
   * @throws RouteError if the topic does not exist, BrokerError (29) if it is not a parent
   */
  async get(parent: string, name: string, options: AdminCallOptions = {}): Promise<LiteTopicDetails> {
    checkTopic(parent)
    checkLiteTopic(name)
    const parts = await Promise.all(
      (await this.#requests.mastersOf(parent, options)).map(async broker => {
        const info = await this.#infoAt(broker, parent, name, options)
        const stats = statsOf(broker, name, info)
        const subscribers = info.objects('subscriber')
        return {
          brokers: stats.maxOffset === 0 ? [] : [{ ...stats, lag: await this.#lagAt(broker, parent, name, options) }],
          subscribers: subscribers.map(each => ({ group: each.text('group'), clientId: each.text('clientId') }))
        }
      })
    )
    const subscribers = new Map(parts.flatMap(part => part.subscribers).map(it => [`${it.group} ${it.clientId}`, it]))
    return {
      brokers: parts.flatMap(part => part.brokers).sort((a, b) => a.lastTimestamp - b.lastTimestamp),
      subscribers: [...subscribers].sort(([a], [b]) => compareText(a, b)).map(([, each]) => each)
    }
  }

  /**
   * Reads a lite topic on one broker, from `minOffset` up to, but not including, `maxOffset`. It changes no group's offsets.
   *
   * @param range a result of {@link list} or {@link get}, or a part of one
   */
  readRange(
    parent: string,
    range: Pick<LiteTopicStats, 'name' | 'brokerName' | 'minOffset' | 'maxOffset'>,
    options: AdminCallOptions = {}
  ): AsyncGenerator<MessageExt, void, void> {
    checkTopic(parent)
    const liteTopic = checkLiteTopic(range.name)
    const [from, to] = [Long.fromNumber(range.minOffset), Long.fromNumber(range.maxOffset)]
    return readQueue(this.#requests, new MessageQueue(parent, range.brokerName, 0), from, to, options, { liteTopic })
  }

  async #infoAt(
    { address }: BrokerAt,
    parentTopic: string,
    liteTopic: string,
    options: AdminCallOptions
  ): Promise<ResponseBody> {
    const fields = { parentTopic, liteTopic }
    const { body } = await this.#requests.invoke(address, RequestCode.GET_LITE_TOPIC_INFO, { fields }, options)
    return ResponseBody.parse('the lite topic', body)
  }

  async #lagAt(
    { address }: BrokerAt,
    parent: string,
    liteTopic: string,
    options: AdminCallOptions
  ): Promise<LiteTopicStats['lag']> {
    const groups = (await readParentInfo(this.#requests, address, parent, options)).texts('groups')
    const infos = await Promise.all(
      groups.map(group =>
        readLiteGroupInfo(this.#requests, address, { group, liteTopic }, options).catch((error: unknown) => {
          // As in the broker's own statistics, a group that the user may not see is left out.
          if (hasResponseCode(error, ResponseCode.NO_PERMISSION)) return []
          throw error
        })
      )
    )
    const following = infos.flat().filter(info => info.members['liteTopicOffsetWrapper'] !== undefined)
    return Object.fromEntries(following.map(info => [info.text('group'), info.number('totalLagCount')]))
  }

  async #listAt(
    { brokerName, address }: BrokerAt,
    topic: string,
    maxCount: number,
    options: LiteTopicListOptions
  ): Promise<BrokerPage> {
    const { prefix, group, byLag } = options
    const fields = { topic, prefix, ...startOf(options), group, byLag, maxCount }
    const { total, liteTopics } = await this.#requests.call(address, RequestCode.LIST_LITE_TOPICS, { fields }, options)
    const listed = liteTopics.map(({ name, minOffset, maxOffset, lastTimestamp, lag, sortLag }) => ({
      stats: { name, brokerName, minOffset, maxOffset, lastTimestamp, lag },
      sortLag
    }))
    return { total, listed }
  }

  /** All that Apache's broker can list. */
  async #laggingAt(broker: BrokerAt, parent: string, topK: number, options: LiteTopicListOptions): Promise<BrokerPage> {
    const { prefix = '', group, byLag } = options
    const { brokerName, address } = broker
    const info = await readParentInfo(this.#requests, address, parent, options)
    if (group === undefined || byLag !== true || prefix !== '') {
      throw new NotSupportedError(
        `broker ${brokerName} is Apache's and cannot list the lite topics of ${parent}: list one group's names by lag, without a prefix`
      )
    }
    if (!info.texts('groups').includes(group))
      throw new InvalidArgumentError(`group ${group} is not a lite group of topic ${parent} on broker ${brokerName}`)
    const lagging = await readLiteGroupInfo(this.#requests, address, { group, topK }, options)
    const liteTopics: LiteTopicStats[] = []
    for (const each of lagging.objects('lagCountTopK')) {
      const name = each.text('liteTopic')
      const stats = statsOf(broker, name, await this.#infoAt(broker, parent, name, options))
      liteTopics.push({ ...stats, lag: { [group]: each.number('lagCount') } })
    }
    return { total: info.number('liteTopicCount'), listed: liteTopics.map(stats => ({ stats })) }
  }
}

/** The fields of a request that say where its page begins. */
function startOf({ after, byLag }: LiteTopicListOptions): { after: string | undefined; afterLag?: string | undefined } {
  if (after === undefined || byLag !== true) return { after }
  const [, afterLag, name] = /^(\d{1,15}):(.+)$/.exec(after) ?? []
  if (name !== undefined) return { after: name, afterLag }
  throw new InvalidArgumentError(
    `a list by lag continues after the next of its previous page, not after ${quoted(after)}`
  )
}

function statsOf({ brokerName }: BrokerAt, name: string, info: ResponseBody): Omit<LiteTopicStats, 'lag'> {
  const offsets = info.object('topicOffset')
  const lastTimestamp = offsets.number('lastUpdateTimestamp')
  return { name, brokerName, ...offsets.numbers(['minOffset', 'maxOffset']), lastTimestamp }
}

function largestLag({ lag }: LiteTopicStats): number {
  return Math.max(0, ...Object.values(lag))
}
