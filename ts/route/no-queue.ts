import { ClientErrorCode, RouteError, doctorHint } from '../errors.js'
import { asArgument } from '../format.js'
import { MASTER_ID, PermName } from './topic-route-data.js'
import type { QueueData, TopicRouteData } from './topic-route-data.js'

/**
 * The error for a topic without a writable queue, with advice.
 *
 * @param route the topic's route; undefined if the name servers do not know it
 * @param createTopicKey the template topic, which the name servers do not know either
 * @param noBroker whether no broker is registered at all
 */
export function noQueueToWriteTo(
  topic: string,
  route: TopicRouteData | undefined,
  createTopicKey: string,
  noBroker = false
): RouteError {
  const why = noBroker
    ? 'no broker is registered with the name server; start one, and check its namesrvAddr'
    : whyNoQueue(topic, route, createTopicKey)
  return new RouteError(`no route info of topic ${topic}: ${why}${doctorHint(topic)}`, {
    clientErrorCode: ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION,
    reason: route === undefined && !noBroker ? 'notFound' : undefined,
    // Queues that could be written to, if their brokers had masters.
    outage: noBroker || (route?.queueDatas ?? []).some(isWritable)
  })
}

function isWritable({ perm, writeQueueNums }: QueueData): boolean {
  return (perm & PermName.WRITE) !== 0 && writeQueueNums > 0
}

/** The reason alone; see {@link noQueueToWriteTo}. */
export function whyNoQueue(topic: string, route: TopicRouteData | undefined, createTopicKey: string): string {
  if (route === undefined) {
    return (
      `it does not exist, and no broker creates topics automatically (there is no route of ${createTopicKey}); create it ` +
      `(mqadmin updateTopic -c <cluster> -t ${asArgument(topic)}), set autoCreateTopicEnable=true on a broker, or start the brokers if ` +
      'none is registered with the name server'
    )
  }
  if (route.queueDatas.length === 0) return 'its route has no queues; create the topic again'
  const writable = route.queueDatas.filter(data => (data.perm & PermName.WRITE) !== 0)
  if (writable.length === 0) {
    const perms = route.queueDatas.map(data => `${data.brokerName}: perm ${data.perm}`).join(', ')
    return `it is not writable on any broker (${perms}); set a perm that includes ${PermName.WRITE} (mqadmin updateTopicPerm)`
  }
  const withQueues = writable.filter(data => data.writeQueueNums > 0)
  if (withQueues.length === 0) return 'it has 0 write queues; add some (mqadmin updateTopic -w)'
  const names = withQueues.map(data => data.brokerName)
  const orphans = names.filter(
    name => route.brokerDatas.find(data => data.brokerName === name)?.brokerAddrs.has(MASTER_ID) !== true
  )
  return `the broker ${orphans.join(', ')} has no master registered with the name server, and slaves do not accept sends; start the master`
}
