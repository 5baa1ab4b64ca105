import { MessageQueue } from '../message/message-queue.js'

/** No queue has such an id, and brokers store an offset for any. Our broker knows them by `is_pin`. */
const FIRST_PIN_QUEUE_ID = 1_000_000_000

/** Beyond the pin of any queue. */
const NOTE_QUEUE_ID = 2_000_000_000

/**
 * The place of a group's start in a queue, if that must not look like a commit. Its offset is the start plus one,
 * because brokers also return 0 where nothing is stored.
 */
export function pinQueueOf({ topic, brokerName, queueId }: MessageQueue): MessageQueue {
  return new MessageQueue(topic, brokerName, FIRST_PIN_QUEUE_ID + queueId)
}

/** The place of the time at which a group starts in a topic, on the broker of this queue; see `GroupAge`. */
export function noteQueueOf({ topic, brokerName }: MessageQueue): MessageQueue {
  return new MessageQueue(topic, brokerName, NOTE_QUEUE_ID)
}
