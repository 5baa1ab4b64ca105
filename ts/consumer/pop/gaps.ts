import { withoutNamespace } from '../../client/namespace.js'
import { MessageQueue } from '../../message/message-queue.js'
import type { GroupMember } from '../member/group-member.js'
import { MessagesDamagedError } from '../../client/damaged-error.js'
import { MessagesExpiredError } from '../queues/expired-error.js'

/** Reports the `gaps` of a response: what the broker has skipped for the group (`crates/broker-core/src/group/gaps.rs`). */
export function reportGaps(member: GroupMember, brokerName: string, popped: string, gaps = ''): void {
  for (const [, kind, topic, queueId, from, to, name] of gaps.matchAll(/(\w+) (\S+) (\S+) (\d+) (\d+) ?([^;]+)?/g)) {
    const mq = new MessageQueue(withoutNamespace(member.config.namespace, topic!), brokerName, Number(queueId))
    const error = new (kind === 'damaged' ? MessagesDamagedError : MessagesExpiredError)(mq, +from!, +to!, name)
    if (kind !== 'damaged') member.stats(popped).expired += error.count
    member.report(error, `receiving topic ${popped} from ${brokerName}`)
  }
}
