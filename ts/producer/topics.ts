import { ClientErrorCode, InvalidArgumentError, RouteError, quoted } from '../errors.js'
import type { ClientInstance } from '../client/client-instance.js'
import { checkNotSystemTopic, checkTopic } from '../client/validators.js'
import type { MessageQueue } from '../message/message-queue.js'
import { MASTER_ID, publishQueues } from '../route/topic-route-data.js'
import type { ProducerContext } from './send/context.js'

/** The number of attempts to create a topic on each broker (`impl/MQAdminImpl.java#createTopic`). */
const CREATE_TOPIC_TRIES = 5

/** Fetches the writable queues of a topic. @throws RouteError when there are none */
export async function fetchPublishQueues(
  { instance, table }: ProducerContext,
  topic: string,
  signal: AbortSignal | undefined
): Promise<MessageQueue[]> {
  checkTopic(topic)
  const route = await instance.fetchRouteWithMasters(table.wireTopic(topic), instance.waitOptions(signal))
  const queues = route === undefined ? [] : publishQueues(topic, route)
  if (queues.length === 0) {
    const reason = route === undefined ? 'the name servers have no route for it' : 'none of its queues is writable'
    throw new RouteError(`topic ${topic} has no queues: ${reason}`, {
      clientErrorCode: ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION,
      reason: route === undefined ? 'notFound' : undefined
    })
  }
  return queues
}

/**
 * Creates a topic on the brokers that have the topic `key` (`impl/MQAdminImpl.java#createTopic`); see
 * `Producer#createTopic`.
 */
export async function createTopic(
  { instance, table }: ProducerContext,
  key: string,
  newTopic: string,
  queueNum: number,
  options: { topicSysFlag?: number; signal?: AbortSignal }
): Promise<void> {
  checkTopic(newTopic)
  const topic = table.wireTopic(newTopic)
  checkTopic(topic)
  checkNotSystemTopic(topic)
  if (!Number.isInteger(queueNum) || queueNum < 1 || queueNum > 65_535) {
    throw new InvalidArgumentError(`queueNum must be a whole number from 1 to 65535, not ${quoted(queueNum)}`)
  }
  const route = await instance.fetchRouteWithMasters(key, instance.waitOptions(options.signal))
  const addresses = (route?.brokerDatas ?? []).flatMap(broker => broker.brokerAddrs.get(MASTER_ID) ?? [])
  if (addresses.length === 0) throw new RouteError(`no broker has the topic ${key}, the template for ${newTopic}`)
  const settings = {
    topic,
    readQueueNums: queueNum,
    writeQueueNums: queueNum,
    defaultTopic: key,
    topicSysFlag: options.topicSysFlag ?? 0
  }
  const results = await Promise.allSettled(
    addresses.map(address => createTopicOn(instance, address, settings, options.signal))
  )
  const failed = results.filter(result => result.status === 'rejected')
  if (failed.length === results.length) throw failed.at(-1)!.reason
}

async function createTopicOn(
  instance: ClientInstance,
  address: string,
  settings: Parameters<ClientInstance['brokerApi']['createTopic']>[1],
  signal: AbortSignal | undefined
): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      await instance.brokerApi.createTopic(address, settings, instance.waitOptions(signal))
      return
    } catch (error) {
      if (tries === CREATE_TOPIC_TRIES || signal?.aborted === true) throw error
    }
  }
}
