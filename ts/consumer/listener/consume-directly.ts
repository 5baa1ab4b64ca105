import type { CMResult, ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import { toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'

/**
 * Passes a message from an administrator to the listener (`impl/consumer/ConsumeMessageConcurrentlyService.java` and
 * `ConsumeMessageOrderlyService.java`, `#consumeMessageDirectly`); returning nothing counts as success here.
 *
 * @param listen calls the listener
 * @param read interprets its result; throws for an unknown result
 */
export async function consumeDirectly(
  listen: () => unknown,
  read: (result: unknown) => CMResult
): Promise<Pick<ConsumeMessageDirectlyResult, 'consumeResult' | 'remark' | 'spentTimeMills'>> {
  const startMs = timers.now()
  try {
    const result = await listen()
    return { consumeResult: read(result), spentTimeMills: timers.now() - startMs }
  } catch (thrown) {
    const { name, message } = toError(thrown)
    return {
      consumeResult: 'CR_THROW_EXCEPTION',
      remark: `${name}: ${message}`,
      spentTimeMills: timers.now() - startMs
    }
  }
}

/** The queue that a message is from. */
export function queueOf({ topic, brokerName, queueId }: MessageExt): MessageQueue {
  return new MessageQueue(topic, brokerName, queueId)
}
