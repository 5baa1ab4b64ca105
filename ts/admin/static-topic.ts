import { checkNotSystemTopic, checkTopic } from '../client/validators.js'
import { InvalidArgumentError, RouteError, quoted } from '../errors.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { ResponseBody } from './response-body.js'
import type { AdminCallOptions, AdminRequests, BrokerChoice } from './requests.js'
import { hasResponseCode } from './requests.js'
import { DEFAULT_TOPIC } from '../message/topics.js'

/** What a broker has of a static topic (`remoting/protocol/statictopic/TopicConfigAndQueueMapping.java`). */
interface Place {
  readonly address: string
  /** Queues of its own; those of the topic lie in them. */
  physicalQueues: number
  /** By number in the topic: where its messages are and were. */
  readonly hostedQueues: Record<string, unknown>
  readonly epoch: number
}

const MAX_QUEUES = 65_535
/** Between two versions of a mapping (`TopicQueueMappingUtils.java#createTopicConfigMapping`). */
const EPOCH_STEP = 1_000

/**
 * Creates a static topic, or gives one more queues, which go to the brokers that have the fewest (`tools/command/topic/UpdateStaticTopicSubCommand.java`).
 *
 * @param queues in all, on all brokers together
 */
export async function putStaticTopic(
  requests: AdminRequests,
  topic: string,
  queues: number,
  where: BrokerChoice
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
  // All brokers of the cluster know the topic, those without queues too.
  const places = new Map<string, Place>()
  for (const { brokerName, brokerAddrs, cluster } of brokers) {
    if (!clusters.has(cluster)) continue
    const address = brokerAddrs.get(MASTER_ID)
    if (address === undefined)
      throw new RouteError(`broker ${brokerName} has no master; all have to hear of a static topic`)
    places.set(brokerName, await placeAt(requests, topic, brokerName, address, where))
  }
  const present = [...places.values()].reduce((count, each) => count + Object.keys(each.hostedQueues).length, 0)
  if (queues <= present) {
    throw new InvalidArgumentError(`topic ${topic} has ${present} queues, and a static topic can only get more`)
  }
  const targets = [...places].filter(([, { address }]) => isChosen.has(address))
  for (let id = present; id < queues; id++) addQueue(id, targets)
  const epoch = Math.max(Date.now(), ...[...places.values()].map(place => place.epoch + EPOCH_STEP))
  for (const [bname, { address, physicalQueues, hostedQueues }] of places) {
    const fields = {
      topic,
      defaultTopic: DEFAULT_TOPIC,
      readQueueNums: physicalQueues,
      writeQueueNums: physicalQueues,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false,
      force: false
    }
    const body = { topic, scope: '__global__', totalQueues: queues, bname, epoch, dirty: false, hostedQueues }
    await requests.invoke(address, RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC, { fields, body }, where)
  }
}

async function placeAt(
  requests: AdminRequests,
  topic: string,
  brokerName: string,
  address: string,
  options: AdminCallOptions
): Promise<Place> {
  let config: ResponseBody
  try {
    // With `lo` (logical) the answer has the mapping.
    const fields = { topic, lo: true }
    const { body } = await requests.invoke(address, RequestCode.GET_TOPIC_CONFIG, { fields }, options)
    config = ResponseBody.parse('the topic configuration', body)
  } catch (error) {
    if (!hasResponseCode(error, ResponseCode.TOPIC_NOT_EXIST)) throw error
    return { address, physicalQueues: 0, hostedQueues: {}, epoch: 0 }
  }
  if (!config.members['mappingDetail']) {
    throw new InvalidArgumentError(`broker ${brokerName} has a topic ${topic} that is no static one`)
  }
  const mapping = config.object('mappingDetail')
  return {
    address,
    physicalQueues: config.number('writeQueueNums'),
    hostedQueues: { ...mapping.object('hostedQueues').members },
    epoch: mapping.number('epoch')
  }
}

function addQueue(id: number, targets: readonly [name: string, place: Place][]): void {
  const count = ([, { hostedQueues }]: (typeof targets)[number]): number => Object.keys(hostedQueues).length
  const [bname, place] = targets.reduce((least, each) => (count(each) < count(least) ? each : least))
  const queueId = place.physicalQueues++
  const start = { gen: 0, queueId, bname, logicOffset: 0, startOffset: 0 }
  place.hostedQueues[id] = [{ ...start, endOffset: -1, timeOfStart: -1, timeOfEnd: -1 }]
}
