/** Where a replay sends its copies, so that no other group handles a message again unless the caller asks for that. */
import { CLIENT_INNER_PRODUCER_GROUP } from '../../client/inner-producer.js'
import { BrokerError, InvalidArgumentError, NotSupportedError, TimeoutError, excerpt } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { originOf } from '../../message/origin.js'
import { isOnlooker, retryTopicOf } from '../../message/topics.js'
import type { ClientAdmin } from '../groups/clients.js'
import { readMembers } from '../groups/group-members.js'
import { isGroupOfUser } from '../groups/group-settings.js'
import { readLiteGroupInfo } from '../groups/lite-groups.js'
import { GroupRedelivery, checkOrigins } from '../messages/redelivery.js'
import { type AdminCallOptions, type AdminRequests, type BrokerAt, unlessRefused } from '../requests/requests.js'
import type { TopicAdmin } from '../topics/topics.js'

const TO_TOPIC = 'to replay to every group of the topic, set onlyGroup: false'

/** Where a dead letter is replayed to. */
export interface ReplayOptions extends AdminCallOptions {
  /**
   * By default only the group that failed gets a dead letter again, through its retry topic. A running orderly group
   * gets it after the first delay level, with its attempts still counted. For a group that reads no retry topic, such
   * as a lite group, the copy goes to the original topic if no other group reads that, and otherwise the replay fails.
   *
   * `true` never publishes to the original topic. `false` always does, so every group of that topic gets the copy.
   */
  readonly onlyGroup?: boolean | undefined
}

/** What a replay needs of an `Admin`. */
export interface ReplayContext {
  readonly requests: AdminRequests
  readonly clients: ClientAdmin
  readonly topics: TopicAdmin
}

/** Returns why a dead letter of this topic must not be sent, if there is a reason. */
type Objection = (topic: string, letter: MessageExt, options: AdminCallOptions) => Promise<string | undefined>

/** How a group gets what is in its retry topic. */
type Reader =
  | { readonly kind: 'concurrent' | 'orderly' | 'unknown' }
  /** It does not, or with `doubtful` nothing shows that it does. */
  | { readonly kind: 'none' | 'doubtful'; readonly cause: string }

/** The destination of one replay. */
export class ReplayTarget {
  /** Undefined if the copies go to their original topics. */
  readonly redelivery: GroupRedelivery | undefined
  readonly #requests: AdminRequests
  readonly #objection: Objection | undefined

  private constructor(requests: AdminRequests, redelivery?: GroupRedelivery, objection?: Objection) {
    this.#requests = requests
    this.redelivery = redelivery
    this.#objection = objection
  }

  /** @throws InvalidArgumentError with `onlyGroup: true`, if the group would never get the dead letters */
  static async open(context: ReplayContext, group: string, options: ReplayOptions): Promise<ReplayTarget> {
    const { requests, topics } = context
    const { onlyGroup } = options
    if (onlyGroup === false) return new ReplayTarget(requests)
    const reader = await readerOf(context, group, options)
    if (reader.kind === 'none' && onlyGroup === true)
      throw new InvalidArgumentError(`${reader.cause}, so a replay cannot reach only this group; ${TO_TOPIC}`)
    if ('cause' in reader && onlyGroup !== true)
      return new ReplayTarget(requests, undefined, unlessOnlyReader(topics, group, reader.cause))
    const redelivery = new GroupRedelivery(requests, group, reader.kind === 'orderly')
    return new ReplayTarget(requests, redelivery, reader.kind === 'unknown' ? unlessOrdinary(group) : undefined)
  }

  /** The errors of the dead letters that cannot be sent now. */
  async check(letters: readonly MessageExt[], options: AdminCallOptions): Promise<Map<MessageExt, Error>> {
    const errors = new Map<MessageExt, Error>(
      await checkOrigins(this.#requests, letters, this.redelivery?.group, options)
    )
    for (const [topic, same] of Map.groupBy(letters, originOf)) {
      if (topic === undefined || errors.has(same[0]!)) continue
      const cause = await this.#objection?.(topic, same[0]!, options)
      if (cause === undefined) continue
      const error = new InvalidArgumentError(`${cause}; ${TO_TOPIC}`)
      for (const letter of same) errors.set(letter, error)
    }
    return errors
  }
}

function unlessOnlyReader(topics: TopicAdmin, group: string, cause: string): Objection {
  return async (topic, _letter, options) => {
    const groups = await unlessRefused(topics.groups(topic, options))
    if (groups === undefined) return `${cause}, and the groups of topic ${excerpt(topic)} cannot be listed`
    const others = groups.filter(other => other !== group && isGroupOfUser(other) && !isOnlooker(other))
    if (others.length === 0) return undefined
    return `${cause}, and a copy in topic ${excerpt(topic)} would also reach ${excerpt(others.join(', '))}`
  }
}

/** A lite group would never read the copy. */
function unlessOrdinary(group: string): Objection {
  const cause = `group ${group} cannot be inspected without Get on it, and may be a lite group, which reads no retry topic`
  return async (_topic, { liteTopic }) => (liteTopic === undefined ? undefined : cause)
}

async function readerOf(context: ReplayContext, group: string, options: AdminCallOptions): Promise<Reader> {
  const { requests, clients } = context
  try {
    const brokers = await requests.brokersOfGroup(group, options)
    if (await isLite(requests, brokers, group, options))
      return { kind: 'none', cause: `lite group ${group} reads no retry topic` }
    const members = await readMembers(requests, brokers, group, options)
    if (members === undefined) return await absentReaderOf(context, brokers, group, options)
    if (!members.subscriptions.some(({ topic }) => topic === retryTopicOf(group)))
      return { kind: 'none', cause: `the members of group ${group} do not read its retry topic` }
    const { properties } = await clients.consumer(group, members.connections[0]!.clientId, options)
    return { kind: properties['PROP_CONSUMEORDERLY'] === 'true' ? 'orderly' : 'concurrent' }
  } catch (error) {
    // It gets copies, because a send-back keeps the attempts that are used up, and a POP group would not run it.
    if (error instanceof BrokerError || error instanceof NotSupportedError || error instanceof TimeoutError)
      return { kind: 'unknown' }
    throw error
  }
}

/**
 * Our broker gives the retry topic to every kind of member. Apache's lists no member behind a proxy, and those never
 * read that topic, so only an offset in it shows that the group does.
 */
async function absentReaderOf(
  { requests, topics }: ReplayContext,
  brokers: readonly BrokerAt[],
  group: string,
  options: AdminCallOptions
): Promise<Reader> {
  const { features } = requests.instance
  const { timeoutMs } = requests.limits(options)
  const unknown = brokers.filter(({ address }) => features.of(address) === undefined)
  await Promise.all(unknown.map(({ address }) => features.learnMore(address, CLIENT_INNER_PRODUCER_GROUP, timeoutMs)))
  if (brokers.every(({ address }) => features.latest(address)?.isOwn === true)) return { kind: 'concurrent' }
  const readers = await unlessRefused(topics.groups(retryTopicOf(group), options))
  if (readers?.includes(group) === true) return { kind: 'concurrent' }
  return { kind: 'doubtful', cause: `group ${group} has no connected member, and no offset in its retry topic` }
}

async function isLite(
  requests: AdminRequests,
  brokers: readonly BrokerAt[],
  group: string,
  options: AdminCallOptions
): Promise<boolean> {
  // Brokers refuse this for other groups. Naming any lite topic saves them a scan of all lite topics.
  const infos = await Promise.all(
    brokers.map(({ address }) =>
      unlessRefused(readLiteGroupInfo(requests, address, { group, liteTopic: '-' }, options))
    )
  )
  return infos.some(info => info !== undefined)
}
