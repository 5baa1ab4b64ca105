import type { TopicConfig } from '../../admin/topics/topic-settings.js'
import { byPriority, fixedQueue } from '../../client/send/route/choose-queue.js'
import type { SendContent } from '../../client/send/model/content.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'

/**
 * Chooses the queue of a restored message. The choice depends on nothing but the message and the target's queues, so a
 * repeated restore continues in the same order.
 */
export class TargetQueues {
  /** By broker of the snapshot, the queues of the broker that takes its place. */
  readonly #queues = new Map<string, readonly MessageQueue[]>()
  readonly #hasSameQueues: boolean

  /** @param configs the topic on each broker of the snapshot */
  constructor(
    private readonly info: TopicPublishInfo,
    configs: ReadonlyMap<string, TopicConfig>
  ) {
    const brokers = [...new Set(info.messageQueues.map(({ brokerName }) => brokerName))]
    for (const [index, name] of [...configs.keys()].entries()) {
      const substitute = brokers[index % brokers.length]
      this.#queues.set(
        name,
        info.messageQueues.filter(({ brokerName }) => brokerName === substitute)
      )
    }
    this.#hasSameQueues =
      brokers.length === configs.size &&
      [...configs].every(([name, { writeQueueNums }]) => this.#queues.get(name)!.length === writeQueueNums)
  }

  /** Among other queues than the snapshot's, a key leads to where producers send its later messages. */
  queueOf({ brokerName, queueId }: MessageExt, content: SendContent): MessageQueue {
    const queues = this.#queues.get(brokerName)!
    const staysInPlace = this.#hasSameQueues && queueId < queues.length && content.liteTopic === undefined
    if (staysInPlace && content.priority === undefined) return queues[queueId]!
    const keyed = fixedQueue(this.info, {}, content)
    return keyed ?? byPriority(this.info, queues[queueId % queues.length]!, content.priority)
  }
}
