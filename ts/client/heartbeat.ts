/** How a consumer gets its messages (`remoting/protocol/heartbeat/ConsumeType.java`). */
export type ConsumeType = 'CONSUME_ACTIVELY' | 'CONSUME_PASSIVELY' | 'CONSUME_POP'

/** Whether a group shares the messages or each member gets all (`remoting/protocol/heartbeat/MessageModel.java`). */
export const MessageModel = { CLUSTERING: 'CLUSTERING', BROADCASTING: 'BROADCASTING' } as const
/** One of {@link MessageModel}. */
export type MessageModel = (typeof MessageModel)[keyof typeof MessageModel]

/** Where a group starts in a queue without a committed offset (`common/consumer/ConsumeFromWhere.java`). */
export const ConsumeFromWhere = {
  /** At the end of the queue. */
  CONSUME_FROM_LAST_OFFSET: 'CONSUME_FROM_LAST_OFFSET',
  /** At the oldest message. */
  CONSUME_FROM_FIRST_OFFSET: 'CONSUME_FROM_FIRST_OFFSET',
  /** At the first message stored at or after `consumeTimestamp`. */
  CONSUME_FROM_TIMESTAMP: 'CONSUME_FROM_TIMESTAMP'
} as const
/** One of {@link ConsumeFromWhere}. */
export type ConsumeFromWhere = (typeof ConsumeFromWhere)[keyof typeof ConsumeFromWhere]

/** A group's subscription to a topic (`remoting/protocol/heartbeat/SubscriptionData.java`). */
export interface SubscriptionData {
  readonly classFilterMode: boolean
  readonly topic: string
  /** `*` or `A || B`; or an SQL92 expression. */
  readonly subString: string
  readonly tagsSet: readonly string[]
  /** Java's hash of each tag. */
  readonly codeSet: readonly number[]
  /** Time of the last change, ms; brokers refuse pulls with a newer one than the heartbeat's. */
  readonly subVersion: number
  readonly expressionType: 'TAG' | 'SQL92'
}

/** How a member divides the queues. This package's broker compares it among the members of a group. */
export interface Allocation {
  readonly strategy: string
  /** A digest of the queues that the member divides. */
  readonly queues: string
  /** The member leaves the group's retry queues to the one that the broker names. */
  readonly yieldsRetries: boolean
  /** The member divides a topic only among those that subscribe to it, and asks each broker who reads its retry queues. */
  readonly dividesByTopic: boolean
}

/** The heartbeat data of one consumer group. */
export interface ConsumerData {
  readonly groupName: string
  readonly consumeType: ConsumeType
  readonly messageModel: MessageModel
  readonly consumeFromWhere: ConsumeFromWhere
  readonly subscriptionDataSet: readonly SubscriptionData[]
  readonly unitMode: boolean
  /** Set by a member that shares queues with the others, and keeps a claim or a lock until it has finished with one. */
  readonly allocation?: Allocation
  /** Set if the application stores the group's offsets. */
  readonly keepsOffsets?: true
}

/** The fields that heartbeat V2 adds. */
export interface HeartbeatV2 {
  /** A hash of the heartbeat; 0 for V1. */
  readonly heartbeatFingerprint: number
  /** Whether subscriptions are omitted, because the broker already has them under this fingerprint. */
  readonly withoutSub: boolean
}

/** The body of a HEART_BEAT request (`remoting/protocol/heartbeat/HeartbeatData.java`). */
export function encodeHeartbeat(
  clientID: string,
  producerGroups: readonly string[],
  consumerDataSet: readonly ConsumerData[],
  v2: HeartbeatV2 = { heartbeatFingerprint: 0, withoutSub: false }
): Buffer {
  return Buffer.from(
    JSON.stringify({
      clientID,
      consumerDataSet,
      heartbeatFingerprint: v2.heartbeatFingerprint,
      producerDataSet: producerGroups.map(groupName => ({ groupName })),
      withoutSub: v2.withoutSub
    })
  )
}
