/**
 * A change of a topic's write queues moves most ordering keys to other queues. Their next messages then overtake those
 * that an orderly group has yet to finish.
 */
import { mapPaced } from '../../client/paced.js'
import { BrokerError, InvalidArgumentError } from '../../errors.js'
import { counted } from '../../format.js'
import { compareText } from '../../message/message-queue.js'
import { isOnlooker } from '../../message/topics.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { ClientAdmin } from '../groups/clients.js'
import { GroupFinder } from '../groups/group-finder.js'
import { readMembers } from '../groups/group-members.js'
import { isGroupOfUser } from '../groups/group-settings.js'
import { type QueueLag, readLag } from '../groups/lag.js'
import { readMessage } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, BrokerChoice } from '../requests/requests.js'
import { unlessRefused } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'

/** Selects the brokers of a change that may alter the number of a topic's queues. */
export interface QueueChangeOptions extends BrokerChoice {
  /**
   * Changes the write queues although an orderly group has unfinished messages. Later messages of a key can then
   * overtake those.
   * @default false
   */
  readonly force?: boolean | undefined
}

/** Of the queues with lag, how many are searched for an ordering key. */
const SAMPLED_QUEUES = 16

/** The groups that subscribe to a topic or have offsets in it at these masters, sorted. */
export async function readGroupsOf(
  requests: AdminRequests,
  masters: readonly BrokerAt[],
  topic: string,
  options: AdminCallOptions
): Promise<string[]> {
  const groups = await Promise.all(
    masters.map(async ({ address }) => {
      const code = RequestCode.QUERY_TOPIC_CONSUME_BY_WHO
      const { body } = await requests.invoke(address, code, { fields: { topic } }, options)
      return ResponseBody.parse('the group list', body).texts('groupList')
    })
  )
  return [...new Set(groups.flat())].sort(compareText)
}

/**
 * Call it before the write queues of a topic change. It asks the masters that run.
 *
 * @param lacking the masters that are known not to have the topic, whatever its route says
 * @throws InvalidArgumentError without `force`, if an orderly group is behind, or a group cannot be inspected
 */
export async function checkKeysMayMove(
  requests: AdminRequests,
  topic: string,
  { force, signal }: QueueChangeOptions,
  lacking: readonly BrokerAt[] = []
): Promise<void> {
  // Retries and dead letters are not placed by their keys.
  if (force === true || topic.startsWith('%')) return
  const options = { signal }
  // Brokers that are chosen by their addresses need no name server.
  const route = await unlessRefused(requests.instance.nameServerApi.getTopicRoute(topic, requests.limits(options)))
  const masters = (route?.brokerDatas ?? []).flatMap(({ brokerName, brokerAddrs }) => {
    const address = brokerAddrs.get(MASTER_ID)
    return address === undefined || lacking.some(each => each.address === address) ? [] : { brokerName, address }
  })
  const groups = await readGroupsOf(requests, masters, topic, options)
  const inspection = new Inspection(requests, masters, topic, options)
  const risks = await mapPaced(
    groups.filter(group => isGroupOfUser(group) && !isOnlooker(group)),
    group => inspection.riskOf(group)
  )
  const risk = risks.find(each => each !== undefined)
  if (risk === undefined) return
  throw new InvalidArgumentError(
    `a change of the queues of topic ${topic} would let new messages overtake older ones with the same key: ${risk}; ` +
      'stop the producers until the group has caught up, or set force: true'
  )
}

/** Looks at the groups of one topic. */
class Inspection {
  readonly #finder: GroupFinder

  constructor(
    private readonly requests: AdminRequests,
    private readonly masters: readonly BrokerAt[],
    private readonly topic: string,
    private readonly options: AdminCallOptions
  ) {
    this.#finder = new GroupFinder(requests)
  }

  /** Why the group could get its keys out of order, if it could. */
  async riskOf(group: string): Promise<string | undefined> {
    try {
      return await this.#riskOf(group)
    } catch (error) {
      if (!(error instanceof BrokerError && error.responseCode === ResponseCode.NO_PERMISSION)) throw error
      return `group ${group} may be orderly and behind, which only a user with Get on it can see`
    }
  }

  async #riskOf(group: string): Promise<string | undefined> {
    const { requests, masters, topic, options } = this
    const { queues, lag, broadcasting } = await readLag(requests, masters, group, { ...options, topic })
    // A lite topic stays in its place, and the brokers have no offsets of a broadcasting member.
    const behind = broadcasting ? [] : queues.filter(each => each.lag.gt(0) && !each.lite)
    if (behind.length === 0) return undefined
    const backlog = counted(lag.toNumber(), 'unfinished message')
    const isOrderly = await this.#isOrderly(group)
    if (isOrderly === true) return `orderly group ${group} has ${backlog}`
    if (isOrderly === false || !(await this.#hasKeys(behind))) return undefined
    return `group ${group} may be orderly, and has ${backlog}, some with ordering keys`
  }

  /** Undefined if only its members know, and none says. */
  async #isOrderly(group: string): Promise<boolean | undefined> {
    const { requests, masters, options } = this
    const config = await unlessRefused(this.#finder.find(group, masters[0]!.address, options))
    if (config?.flag('consumeMessageOrderly') === true) return true
    const members = await readMembers(requests, masters, group, options)
    if (members === undefined) return undefined
    if (members.consumeType === 'CONSUME_POP') return false
    // A member that is busy or frozen gives no response.
    const info = await new ClientAdmin(requests)
      .consumer(group, members.connections[0]!.clientId, options)
      .catch(() => undefined)
    // A program that polls decides its order by itself.
    if (info === undefined || members.consumeType === 'CONSUME_ACTIVELY') return undefined
    return info.properties['PROP_CONSUMEORDERLY'] === 'true'
  }

  /** Whether the oldest or the newest unfinished message of a queue has an ordering key. */
  async #hasKeys(behind: readonly QueueLag[]): Promise<boolean> {
    for (const { queue, brokerOffset, lag } of behind.slice(0, SAMPLED_QUEUES)) {
      for (const offset of [brokerOffset.sub(lag), brokerOffset.sub(1)]) {
        const message = await unlessRefused(readMessage(this.requests, queue, offset, this.options))
        if (message?.orderingKey !== undefined) return true
      }
    }
    return false
  }
}
