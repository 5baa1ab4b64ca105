import { compareText } from '../../message/message-queue.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { ResponseBody } from '../requests/response-body.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'

/** A client in a group (`remoting/protocol/body/Connection.java`). */
export interface ClientConnection {
  readonly clientId: string
  /** `ip:port` */
  readonly clientAddr: string
  /** Such as `JAVA` or `NODE_JS`. This package's clients are `OTHER` on Apache's servers up to 5.3.1. */
  readonly language: string
  /** The protocol version, in Apache's numbering. */
  readonly version: number
}

/** A group's subscription to a topic. */
export interface GroupSubscription {
  readonly topic: string
  /** `*`, `A || B`, or an SQL92 expression. */
  readonly subString: string
  /** `TAG` or `SQL92`. */
  readonly expressionType: string
  readonly tagsSet: readonly string[]
}

/** The connected members of a group (`remoting/protocol/body/ConsumerConnection.java`). */
export interface GroupMembers {
  /** Sorted by id. */
  readonly connections: readonly ClientConnection[]
  /** `CONSUME_PASSIVELY` (push), `CONSUME_ACTIVELY` (pull) or `CONSUME_POP`. */
  readonly consumeType: string
  /** `CLUSTERING` or `BROADCASTING`. */
  readonly messageModel: string
  /** Where the group starts in a queue without a committed offset. */
  readonly consumeFromWhere: string
  /** From the most recent heartbeat of any member. This package's broker adds the topics of its other pulling members. */
  readonly subscriptions: readonly GroupSubscription[]
  /**
   * Set while the members' filters differ, or their topics could, if the brokers keep the messages that only some of
   * them want, so that none is lost.
   */
  readonly defersMessages?: true
}

/** The members that are connected to any of these brokers; undefined when there are none. */
export async function readMembers(
  requests: AdminRequests,
  brokers: readonly BrokerAt[],
  group: string,
  options: AdminCallOptions
): Promise<GroupMembers | undefined> {
  const fields = { consumerGroup: group }
  const responses = await Promise.all(
    brokers.map(async ({ address }) => {
      try {
        const { body } = await requests.invoke(address, RequestCode.GET_CONSUMER_CONNECTION_LIST, { fields }, options)
        return [ResponseBody.parse('the consumer connections', body)]
      } catch (error) {
        if (hasResponseCode(error, ResponseCode.CONSUMER_NOT_ONLINE)) return []
        throw error
      }
    })
  )
  const online = responses.flat()
  const connections = new Map(
    online.flatMap(response => connectionsOf(response)).map(connection => [connection.clientId, connection])
  )
  const subscriptions = new Map(
    online
      .flatMap(response => response.entries('subscriptionTable'))
      .map(([topic, data]) => [topic, subscriptionOf(data)])
  )
  if (connections.size === 0) return undefined
  const [first] = online
  const defers = online.every(response => response.flag('defersMessages'))
  const topics = [...subscriptions.keys()].filter(topic => !topic.startsWith(RETRY_PREFIX))
  const mayDiffer =
    (connections.size > 1 && topics.length > 1) || online.some(response => response.objects('memberFilters').length > 0)
  return {
    connections: [...connections.values()].sort((a, b) => compareText(a.clientId, b.clientId)),
    consumeType: first!.text('consumeType'),
    messageModel: first!.text('messageModel'),
    consumeFromWhere: first!.text('consumeFromWhere'),
    subscriptions: [...subscriptions.values()].sort((a, b) => compareText(a.topic, b.topic)),
    ...(defers && mayDiffer && { defersMessages: true })
  }
}

/** The clients in a connection list response. */
export function connectionsOf(response: ResponseBody): ClientConnection[] {
  return response.objects('connectionSet').map(connection => ({
    clientId: connection.text('clientId'),
    clientAddr: connection.text('clientAddr'),
    language: connection.text('language'),
    version: connection.number('version')
  }))
}

/** `remoting/protocol/heartbeat/SubscriptionData.java` */
export function subscriptionOf(data: ResponseBody): GroupSubscription {
  return {
    topic: data.text('topic'),
    subString: data.text('subString'),
    expressionType: data.text('expressionType'),
    tagsSet: data.texts('tagsSet')
  }
}
