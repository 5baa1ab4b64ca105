/** The topic that a restore writes to. */
import type Long from 'long'
import type { Admin } from '../../admin/admin.js'
import { isRegistered } from '../../admin/requests/roster.js'
import { readQueue } from '../../admin/requests/read-queue.js'
import type { BrokerAt } from '../../admin/requests/requests.js'
import type { TopicConfig } from '../../admin/topics/topic-settings.js'
import { mapPaced } from '../../client/paced.js'
import { InvalidArgumentError, RouteError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { type MessageQueue, compareText } from '../../message/message-queue.js'
import { wholeRoute } from '../../route/whole-route.js'
import { PermName, type TopicRouteData, subscribeQueues } from '../../route/topic-route-data.js'
import { pause, timers } from '../../timers.js'

const READ_WRITE = PermName.READ | PermName.WRITE
const MESSAGES_PER_PULL = 512
const POLL_MS = 50

/** The messages that a queue has. */
export interface QueueRange {
  readonly queue: MessageQueue
  readonly min: Long
  readonly max: Long
}

/** A topic as a snapshot has it. */
export interface TopicModel {
  /** Its settings on each broker. */
  readonly configs: readonly TopicConfig[]
  /** Its brokers, unless it was on all of them. */
  readonly brokers: readonly string[] | undefined
}

/**
 * Creates a topic that does not exist, and waits for its route. It gets the brokers of its model if the cluster has
 * them all, and otherwise every broker.
 *
 * @returns the names of its brokers, if this call has created it
 */
export async function createIfMissing(
  admin: Admin,
  topic: string,
  { configs: models, brokers: wanted }: TopicModel,
  cluster: string | undefined
): Promise<readonly string[] | undefined> {
  if ((await findRoute(admin, topic)) !== undefined) return undefined
  const registered = (await admin.requests.cluster({ cluster }))
    .filter(isRegistered)
    .map(({ brokerName }) => brokerName)
  // A broker that is only down makes the creation fail, so that the topic does not move because of an outage.
  const known = wanted === undefined ? registered : [...registered, ...(await admin.replicas.unregistered())]
  const brokers = wanted?.every(name => known.includes(name)) === true ? wanted : registered
  const writeQueueNums = Math.max(1, ...models.map(model => model.writeQueueNums))
  const readQueueNums = Math.max(writeQueueNums, ...models.map(model => model.readQueueNums))
  const { order, attributes } = models[0]!
  let isCreated = true
  try {
    await admin.topics.create(topic, { readQueueNums, writeQueueNums, order, attributes }, { brokers })
  } catch (error) {
    // Another restore or a producer was faster.
    if (!(error instanceof InvalidArgumentError && error.reason === 'exists')) throw error
    isCreated = false
  }
  const deadlineMs = timers.now() + admin.requests.limits({}).timeoutMs
  while (timers.now() < deadlineMs && ((await findRoute(admin, topic))?.queueDatas.length ?? 0) < brokers.length)
    await pause(POLL_MS)
  return isCreated ? brokers : undefined
}

function findRoute(admin: Admin, topic: string): Promise<TopicRouteData | undefined> {
  return admin.requests.instance.nameServerApi.getTopicRoute(topic, admin.requests.limits({}))
}

/** A topic with all its brokers up. */
export class TargetTopic {
  private constructor(
    private readonly admin: Admin,
    readonly topic: string,
    readonly route: TopicRouteData,
    /** Sorted by name. */
    readonly masters: readonly BrokerAt[]
  ) {}

  /** @throws RouteError while a broker is down, Error if what is written could not be read again */
  static async open(admin: Admin, topic: string): Promise<TargetTopic> {
    // A topic is often restored because a master is lost, so an absent one must not hold that up.
    const { route: listed, brokers } = await admin.requests.place(topic, {})
    const route = { ...(listed ?? (await admin.topics.wholeRoute(topic))), absent: undefined }
    const masters = await admin.requests.mastersAmong(brokers.filter(isRegistered), 'each', {})
    for (const { brokerName, perm, readQueueNums, writeQueueNums } of wholeRoute(topic, route).route.queueDatas) {
      if (!masters.some(master => master.brokerName === brokerName))
        throw new RouteError(`broker ${brokerName} is down, and may have messages of topic ${topic}; start it`)
      if ((perm & PermName.READ) === 0 || readQueueNums < writeQueueNums)
        throw new Error(
          `not all queues of topic ${topic} on broker ${brokerName} can be read, so it is unknown which messages they have; change that with "topics update"`
        )
    }
    if (!route.queueDatas.some(({ perm }) => (perm & READ_WRITE) === READ_WRITE))
      throw new Error(`topic ${topic} is read-only; change that with "topics update", or name another topic with --as`)
    return new TargetTopic(
      admin,
      topic,
      route,
      masters.toSorted((a, b) => compareText(a.brokerName, b.brokerName))
    )
  }

  /** What each queue has now. */
  ranges(): Promise<QueueRange[]> {
    const { offsets } = this.admin
    return mapPaced(subscribeQueues(this.topic, this.route), async queue => ({
      queue,
      min: await offsets.min(queue),
      max: await offsets.max(queue)
    }))
  }

  /** The messages in these ranges. @param onRead is called for each */
  async *read(ranges: readonly QueueRange[], onRead: () => void): AsyncGenerator<MessageExt, void, void> {
    const options = { messagesPerPull: MESSAGES_PER_PULL }
    for (const { queue, min, max } of ranges.filter(range => range.min.lt(range.max))) {
      for await (const message of readQueue(this.admin.requests, queue, min, max, options)) {
        onRead()
        yield message
      }
    }
  }
}
