import { ProtocolError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { RemotingCommand } from '../../remoting/types.js'
import type { PopCheckpoint } from '../pop/requests.js'

/** The next messages of one lite topic. */
export interface Batch {
  readonly messages: MessageExt[]
  readonly checkpoint: PopCheckpoint
  /** Whether the broker would count a crash against the first unacknowledged message. */
  readonly isSuspect: boolean
  /** See {@link takesTurns}. */
  readonly takesTurns: boolean
  /** Whether the group has a `maxInFlight` or a `rateLimit`. */
  readonly isLimited: boolean
}

/**
 * Whether the broker that responded obeys `maxPerName`, and takes a batch back with its wait, attempts and failure.
 * Apache's broker and earlier releases do not.
 */
export function takesTurns({ extFields }: RemotingCommand): boolean {
  return extFields['takesTurns'] === 'true'
}

/**
 * Divides the messages of a response by lite topic, and sets their counts of attempts.
 *
 * @throws ProtocolError if one is in no lite topic
 */
export function batchesOf(
  messages: readonly MessageExt[],
  response: RemotingCommand,
  shared: Omit<PopCheckpoint, 'startOffset'>
): Batch[] {
  const { orderCountInfo = '', suspects, isLimited } = response.extFields
  const terms = { takesTurns: takesTurns(response), isLimited: isLimited === 'true' }
  const counts = orderCountInfo.split(';')
  // Each reading of a property searches the record.
  const liteTopics = messages.map(({ liteTopic }) => liteTopic)
  const isMixed = liteTopics.some(liteTopic => liteTopic !== liteTopics[0])
  const batches = new Map<string, Batch>()
  for (const [at, viewed] of messages.entries()) {
    if (viewed.liteOffset === undefined) throw new ProtocolError(`${viewed.toString()} is in no lite topic`)
    const liteTopic = liteTopics[at]!
    // A lite topic that waits must not keep the messages of the others in memory.
    const message = isMixed ? viewed.clone() : viewed
    if (batches.get(liteTopic)?.messages.push(message) !== undefined) continue
    // A broker that does not mark suspects always goes by the acknowledgements.
    const isSuspect = suspects?.[at] !== '0'
    // The position tells the broker that the batch is not of an earlier lite topic with this name.
    const checkpoint = { ...shared, liteTopic, startOffset: message.commitLogOffset.toNumber() }
    batches.set(liteTopic, { messages: [message], checkpoint, isSuspect, ...terms })
    // Each entry is a count of redeliveries, or ends with one.
    const count = Number(/\d{1,6}$/.exec(counts[at] ?? '')?.[0])
    // Apache's broker counts a redelivery against the whole batch, but the later messages were not started.
    while (message.reconsumeTimes < count) message.countRedelivery()
  }
  return [...batches.values()]
}
