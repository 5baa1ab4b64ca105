import { checkNotSystemTopic, checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, RouteError, quoted } from '../../errors.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { ResponseBody } from '../requests/response-body.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'
import { DEFAULT_TOPIC } from '../../message/topics.js'

/** One broker's part of a static topic (`remoting/protocol/statictopic/TopicConfigAndQueueMapping.java`). */
interface BrokerMapping {
  readonly address: string
  /** The number of physical queues, which hold the logical ones. */
  physicalQueues: number
  /** The current and past locations of each logical queue, by its id. */
  readonly hostedQueues: Record<string, unknown>
  readonly epoch: number
  readonly perm: number
}
import { type QueueChangeOptions, checkKeysMayMove } from './key-order.js'

const MAX_QUEUES = 65_535
/** The epoch increment between two versions of a mapping (`TopicQueueMappingUtils.java#createTopicConfigMapping`). */
const EPOCH_STEP = 1_000

/**
 * Creates a static topic, or adds queues to one. New queues go to the brokers with the fewest (`tools/command/topic/UpdateStaticTopicSubCommand.java`).
 *
 * @param queues the total across all brokers
 */
export async function putStaticTopic(
  requests: AdminRequests,
  topic: string,
  queues: number,
  where: QueueChangeOptions
): Promise<void> {
  checkTopic(topic)
  checkNotSystemTopic(topic)
  if (!Number.isInteger(queues) || queues < 1 || queues > MAX_QUEUES) {
    throw new InvalidArgumentError(`a topic has 1 to ${MAX_QUEUES} queues, not ${quoted(queues)}`)
  }
  const [chosen, brokers] = await Promise.all([requests.chosen(where), requests.allBrokers(where)])
  const isChosen = new Set(chosen.map(({ address }) => address))
  const clusters = new Set(
    brokers.filter(({ brokerAddrs }) => isChosen.has(brokerAddrs.get(MASTER_ID) ?? '')).map(({ cluster }) => cluster)
  )
  // Every broker of the cluster gets the mapping, even those without queues.
  const mappings = new Map<string, BrokerMapping>()
  for (const { brokerName, brokerAddrs, cluster } of brokers) {
    if (!clusters.has(cluster)) continue
    const address = brokerAddrs.get(MASTER_ID)
    if (address === undefined)
      throw new RouteError(`broker ${brokerName} has no master, and a static topic must be configured on every broker`)
    mappings.set(brokerName, await mappingAt(requests, topic, brokerName, address, where))
  }
  const present = [...mappings.values()].reduce((count, each) => count + Object.keys(each.hostedQueues).length, 0)
  if (queues <= present) {
    throw new InvalidArgumentError(
      `topic ${topic} has ${present} queues, and the queue count of a static topic can only increase`
    )
  }
  if (present > 0) await checkKeysMayMove(requests, topic, where)
  const targets = [...mappings].filter(([, { address }]) => isChosen.has(address))
  for (let id = present; id < queues; id++) addQueue(id, targets)
  const epoch = Math.max(Date.now(), ...[...mappings.values()].map(mapping => mapping.epoch + EPOCH_STEP))
  for (const [bname, { address, physicalQueues, hostedQueues, perm }] of mappings) {
    const fields = {
      topic,
      defaultTopic: DEFAULT_TOPIC,
      readQueueNums: physicalQueues,
      writeQueueNums: physicalQueues,
      perm,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false,
      force: false
    }
    const body = { topic, scope: '__global__', totalQueues: queues, bname, epoch, dirty: false, hostedQueues }
    await requests.invokeMaster(
      { brokerName: bname, address },
      RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC,
      { fields, body },
      where
    )
  }
}

async function mappingAt(
  requests: AdminRequests,
  topic: string,
  brokerName: string,
  address: string,
  options: AdminCallOptions
): Promise<BrokerMapping> {
  let config: ResponseBody
  try {
    // With `lo` (logical) the response includes the mapping.
    const fields = { topic, lo: true }
    const { body } = await requests.invoke(address, RequestCode.GET_TOPIC_CONFIG, { fields }, options)
    config = ResponseBody.parse('the topic configuration', body)
  } catch (error) {
    if (!hasResponseCode(error, ResponseCode.TOPIC_NOT_EXIST)) throw error
    return { address, physicalQueues: 0, hostedQueues: {}, epoch: 0, perm: 6 }
  }
  if (!config.members['mappingDetail']) {
    throw new InvalidArgumentError(`broker ${brokerName} has a topic ${topic} that is not static`)
  }
  const mapping = config.object('mappingDetail')
  return {
    address,
    physicalQueues: config.number('writeQueueNums'),
    hostedQueues: { ...mapping.object('hostedQueues').members },
    epoch: mapping.number('epoch'),
    perm: config.number('perm')
  }
}

function addQueue(id: number, targets: readonly [name: string, mapping: BrokerMapping][]): void {
  const count = ([, { hostedQueues }]: (typeof targets)[number]): number => Object.keys(hostedQueues).length
  const [bname, mapping] = targets.reduce((least, each) => (count(each) < count(least) ? each : least))
  const queueId = mapping.physicalQueues++
  const start = { gen: 0, queueId, bname, logicOffset: 0, startOffset: 0 }
  mapping.hostedQueues[id] = [{ ...start, endOffset: -1, timeOfStart: -1, timeOfEnd: -1 }]
}
