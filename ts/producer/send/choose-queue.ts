import type { SendContent } from '../../client/send/model/content.js'
import type { ChooseQueue } from '../../client/send/model/plan.js'
import { InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { Message } from '../../message/message.js'
import { selectMessageQueueByHash } from '../queue-selector.js'
import type { MessageQueueSelector } from '../types.js'
import { CALLBACK_COMES_LAST, type SendCall } from './arguments.js'

/** The error for a message and a queue of another topic. */
export function wrongTopic(mq: MessageQueue, topic: string): InvalidArgumentError {
  return new InvalidArgumentError(`a message for topic ${topic} cannot be sent to ${mq.toString()}`)
}

/** The argument of the hash selector, whose sends keep their order as those of an ordering key do. */
export function hashedKeyOf({ selector, arg }: SendCall): string | undefined {
  return selector === selectMessageQueueByHash ? String(arg) : undefined
}

/**
 * The call's selector, with its result validated.
 *
 * @param message undefined for a plain message, which has no selector
 * @throws InvalidArgumentError if a message of a lite topic has a queue or a selector
 */
export function chooser(
  { mq: given, selector, arg }: SendCall,
  message: Message | undefined,
  { topic, liteTopic: name }: SendContent
): ChooseQueue | undefined {
  if (name !== undefined && (given !== undefined || selector !== undefined)) {
    throw new InvalidArgumentError(
      `the lite topic ${name} of topic ${topic} decides the queue of its messages; send them without a queue or selector`
    )
  }
  return selector && checked(selector, arg, message!, topic)
}

function checked(selector: MessageQueueSelector<unknown>, arg: unknown, message: Message, topic: string): ChooseQueue {
  return ({ messageQueues: queues }) => {
    let mq: MessageQueue | undefined
    try {
      mq = selector(queues, message, arg)
    } catch (error) {
      throw new InvalidArgumentError('the queue selector threw', { cause: error })
    }
    if (mq?.topic !== topic) {
      const advice = mq === undefined ? `; ${CALLBACK_COMES_LAST}` : ''
      throw new InvalidArgumentError(`the selector did not return a queue of topic ${topic}: ${String(mq)}${advice}`)
    }
    return mq
  }
}

/**
 * Returns the queue chooser of a batch, if its messages have ordering keys and the caller named no queue.
 *
 * @throws InvalidArgumentError from the chooser, for keys that belong to several queues
 */
export function batchChooser({ mq }: SendCall, { turnKeys }: SendContent): ChooseQueue | undefined {
  if (mq !== undefined || turnKeys === undefined) return undefined
  const [first, ...others] = [turnKeys].flat() as [string, ...string[]]
  return info => {
    const chosen = info.queueOfKey(first)
    const other = others.find(key => info.queueOfKey(key) !== chosen)
    if (other === undefined) return chosen
    throw new InvalidArgumentError(
      `the ordering keys ${quoted(first)} and ${quoted(other)} belong to different queues, but a batch goes to one queue; ` +
        'use sendBatch(), which splits messages by queue'
    )
  }
}
