import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { retryTopicOf } from '../../message/topics.js'
import { queueOf } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { topicOf } from './copies.js'
import { GroupView } from './group-view.js'
import type { MessageState } from './types.js'

/** The delivery state of a message in a group (`tools/admin/api/TrackType.java`). */
export type TrackType =
  /** Consumed, or older than the group's starting offset. */
  | 'CONSUMED'
  /** Skipped by the group's tag or SQL92 filter. */
  | 'CONSUMED_BUT_FILTERED'
  /** Not consumed yet. A consumer may be working on it. */
  | 'NOT_CONSUME_YET'
  /** It failed, and a retry is pending. */
  | 'RETRYING'
  /** It failed, and became a dead letter. */
  | 'DEAD_LETTER'
  /** No member of the group is connected. */
  | 'NOT_ONLINE'
  /** The group broadcasts, so only its members know. */
  | 'CONSUME_BROADCASTING'
  /** The members are pull consumers, whose progress brokers may not know. */
  | 'PULL'
  | 'UNKNOWN'

/** The delivery state of a message in one group (`tools/admin/api/MessageTrack.java`). */
export interface MessageTrack {
  readonly group: string
  readonly trackType: TrackType
  /** The error that made the state unknown. */
  readonly exceptionDesc?: string
  /** A human-readable detail, such as the attempt number or that it was replayed. */
  readonly detail?: string
  /** Why the last attempt failed, if the consumer recorded it. */
  readonly failure?: MessageFailure
}

type State = Omit<MessageTrack, 'group'>

const TRACK_TYPES: Readonly<Record<MessageState, TrackType>> = {
  scheduled: 'NOT_CONSUME_YET',
  waiting: 'NOT_CONSUME_YET',
  running: 'NOT_CONSUME_YET',
  retrying: 'RETRYING',
  done: 'CONSUMED',
  dead: 'DEAD_LETTER',
  filtered: 'CONSUMED_BUT_FILTERED',
  recalled: 'UNKNOWN',
  unknown: 'UNKNOWN'
}

/** The status of a message in one group, in the terms of Apache's tools. A replay is another message here. */
export async function trackMessage(
  requests: AdminRequests,
  group: string,
  message: MessageExt,
  options: AdminCallOptions
): Promise<State> {
  const { brokerName, msgId, topic } = message
  const address = await requests.masterAddress(queueOf(message), options)
  const isOwnRetry = topic.startsWith(retryTopicOf(group))
  const view = await GroupView.open(
    requests,
    group,
    isOwnRetry ? topicOf(message) : topic,
    [{ brokerName, address }],
    options
  )
  const { progress, isLite, doubt } = (await view.follow(msgId, { message, address }))!
  const { state, attempts, failure, detail = state === 'running' ? state : doubt } = progress
  const result = { trackType: TRACK_TYPES[state], ...(detail !== undefined && { detail }), ...(failure && { failure }) }
  if (state === 'dead' || isLite) return result
  if (state === 'retrying') return { ...result, detail: `attempt ${attempts + 1}` }
  if (attempts > 1 && state === 'running') return { ...result, trackType: 'RETRYING', detail: `attempt ${attempts}` }
  if (attempts > 1) return state === 'done' ? { ...result, detail: `attempt ${attempts}` } : result

  const { members } = view
  if (members === undefined) return { trackType: 'NOT_ONLINE' }
  if (members.consumeType === 'CONSUME_ACTIVELY') return { trackType: 'PULL' }
  if (members.consumeType === 'CONSUME_POP') return result
  if (members.consumeType !== 'CONSUME_PASSIVELY') return { trackType: 'UNKNOWN' }
  return members.messageModel === 'BROADCASTING' ? { trackType: 'CONSUME_BROADCASTING' } : result
}
