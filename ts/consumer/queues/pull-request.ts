import type { SubscriptionData } from '../../client/heartbeat.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { ExtField, PulledBatch } from '../../remoting/types.js'
import type { MemberConfig } from '../config/options.js'
import { SUB_ALL, buildSubscriptionData } from '../subscription/subscription.js'

/** How long a broker may hold a pull that finds nothing, by default. */
const BROKER_SUSPEND_MAX_TIME_MS = 15_000

/**
 * Bits of a pull's system flag (`common/sysflag/PullSysFlag.java`). The last two are ours, and Apache's broker ignores
 * them: `CATCH_UP` lets the broker exceed its usual count of messages, and `STREAM` lets a held pull deliver its count in
 * several responses, which saves a live consumer one request for each message.
 */
const PullSysFlag = { COMMIT_OFFSET: 0x1, SUSPEND: 0x2, SUBSCRIPTION: 0x4, CATCH_UP: 0x100, STREAM: 0x200 } as const

interface Pull {
  readonly offset: number
  /** The group's offset, committed with the pull; −1 for none. */
  readonly commitOffset: number
  readonly longPoll: boolean
  /** How many messages to ask for. */
  readonly count: number
  /** The limit of the response as it is stored. */
  readonly maxBytes: number
  readonly generation: number | undefined
  /** Whether the broker may lack the subscription, so that the pull has to carry it. */
  readonly postsSubscription?: boolean
}

/** The header of a pull (`remoting/protocol/header/PullMessageRequestHeader.java`). */
export function pullFields(
  config: MemberConfig,
  mq: MessageQueue,
  subscription: SubscriptionData,
  { offset, commitOffset, longPoll, count, maxBytes, generation, postsSubscription = false }: Pull
): Record<string, ExtField> {
  const post = config.postSubscriptionWhenPull || postsSubscription
  return {
    consumerGroup: config.consumerGroup,
    topic: mq.topic,
    queueId: mq.queueId,
    queueOffset: offset,
    maxMsgNums: count,
    sysFlag:
      (longPoll ? PullSysFlag.SUSPEND : 0) |
      (longPoll && mayStream(config) ? PullSysFlag.STREAM : 0) |
      (commitOffset > 0 ? PullSysFlag.COMMIT_OFFSET : 0) |
      (count > config.pullBatchSize ? PullSysFlag.CATCH_UP : 0) |
      (post ? PullSysFlag.SUBSCRIPTION : 0),
    commitOffset: Math.max(0, commitOffset),
    suspendTimeoutMillis: config.brokerSuspendMaxTimeMillis ?? BROKER_SUSPEND_MAX_TIME_MS,
    subscription: post ? subscription.subString : undefined,
    subVersion: subscription.subVersion,
    maxMsgBytes: maxBytes,
    expressionType: subscription.expressionType,
    bname: mq.brokerName,
    generation
  }
}

/** `pullInterval` limits the rate of responses, and a hook expects one response for each request. */
function mayStream({ pullInterval, rpcHook }: MemberConfig): boolean {
  return pullInterval === 0 && rpcHook.length === 0
}

/** The `roomBytes` of a probe, which needs no body. */
export const PROBE_ROOM_BYTES = 0

/** The header of a probe: an unfiltered pull of one message that commits nothing and returns at once. */
export function probeFields(
  config: MemberConfig,
  mq: MessageQueue,
  offset: number,
  generation: number | undefined
): Record<string, ExtField> {
  return pullFields({ ...config, postSubscriptionWhenPull: true }, mq, buildSubscriptionData(mq.topic, SUB_ALL, 0), {
    offset: Math.max(0, offset),
    commitOffset: -1,
    longPoll: false,
    count: 1,
    maxBytes: 1,
    generation
  })
}

/** The offset of a reset that the response delivers, if any. */
export function resetOffsetOf({ remark, nextBeginOffset, maxOffset }: PulledBatch): number | undefined {
  if (remark !== 'OFFSET_RESET') return undefined
  // Brokers accept a reset to one past the end, which would look like a truncated queue.
  return (nextBeginOffset.eq(maxOffset.add(1)) ? maxOffset : nextBeginOffset).toNumber()
}
