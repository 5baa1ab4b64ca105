import type { Admin } from '../admin/admin.js'
import { addressOf } from '../admin/servers/broker-address.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { orIfUnsupported, unlessRefused } from '../admin/requests/requests.js'
import type * as admin from '../admin/topics/topics.js'
import { priorityOfQueue } from '../route/priority.js'
import type { TopicRouteData } from '../route/topic-route-data.js'
import { matching, orFailed, pageOf } from './pages.js'
import type { Query } from './query.js'
import type { Page, TopicDetails, TopicRow, TopicStats, TopicStorage } from './types.js'

/** Topics by name; `all` includes system topics. */
export async function listTopics(client: Admin, query: Query, options: AdminCallOptions): Promise<Page<TopicRow>> {
  const names = await client.topics.list({ ...options, all: query.flag('all') })
  return pageOf(matching(names, query), query, async topic => ({
    topic,
    stats: await orFailed(
      Promise.all([client.topics.stats(topic, options), storageOf(client, topic, options)]).then(both => sumOf(...both))
    )
  }))
}

/** One topic. */
export async function showTopic(client: Admin, query: Query, options: AdminCallOptions): Promise<TopicDetails> {
  const topic = query.text('topic')
  const route = await client.topics.wholeRoute(topic, options)
  const [stats, storage, groups, isParent] = await Promise.all([
    client.topics.stats(topic, options),
    storageOf(client, topic, options),
    client.topics.groups(topic, options),
    hasLiteTopics(client, topic, route, options)
  ])
  const queues = stats.queues.map(({ queue, minOffset, maxOffset, lastUpdateTimestamp }) => ({
    brokerName: queue.brokerName,
    queueId: queue.queueId,
    priority: priorityOfQueue(queue, route),
    minOffset: minOffset.toNumber(),
    maxOffset: maxOffset.toNumber(),
    lastTimestamp: lastUpdateTimestamp
  }))
  return { stats: sumOf(stats, storage), queues, groups, isParent }
}

async function hasLiteTopics(
  client: Admin,
  topic: string,
  route: TopicRouteData,
  options: AdminCallOptions
): Promise<boolean> {
  const [broker] = route.brokerDatas
  const config = await unlessRefused(client.topics.config(topic, addressOf(broker!), options))
  return config?.attributes['message.type'] === 'LITE'
}

function storageOf(client: Admin, topic: string, options: AdminCallOptions): Promise<TopicStorage | null> {
  const storage = client.topics.storage(topic, options).then(({ brokers, oldestTimestamp, bytes }) => ({
    retentionsMs: [...new Set(brokers.map(({ retentionMs }) => retentionMs))].sort((a, b) => a - b),
    oldestTimestamp,
    bytes
  }))
  return orIfUnsupported<TopicStorage | null>(storage, async () => null)
}

function sumOf({ queues, putTps }: admin.TopicStats, storage: TopicStorage | null): TopicStats {
  return {
    queues: queues.length,
    messages: queues.reduce((sum, { minOffset, maxOffset }) => sum + maxOffset.sub(minOffset).toNumber(), 0),
    putTps,
    lastTimestamp: Math.max(0, ...queues.map(({ lastUpdateTimestamp }) => lastUpdateTimestamp)),
    storage
  }
}
