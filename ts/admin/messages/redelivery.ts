import { randomUUID } from 'node:crypto'
import { checkedSignal, abortable } from '../../abort-listeners.js'
import { wrapNamespace } from '../../client/namespace.js'
import { RETRY_INTERVAL_MS } from '../../client/retry-rule.js'
import { Bulk } from '../../client/send/flow/bulk.js'
import { findMessage } from '../../client/stored-messages.js'
import { checkSendTopic } from '../../client/validators.js'
import { AbortedError, BrokerError, InvalidArgumentError, RouteError, excerpt } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { createUniqueId } from '../../message/message-id.js'
import type { Message } from '../../message/message.js'
import { jobFieldsOf, messageFromStored } from '../../message/message.js'
import { MessageConst, copiedProperties, encodeProperty } from '../../message/properties.js'
import { COMPRESSION_FLAGS } from '../../message/sys-flag.js'
import { DEAD_LETTER_PREFIX, RETRY_PREFIX, deadLetterTopicOf, retryTopicOf } from '../../message/topics.js'
import { hasMaster } from '../../route/topic-route-data.js'
import { pause, timers } from '../../timers.js'
import { originOf } from '../../message/origin.js'
import { ORIGINAL_MSG_ID, REPLAY_OF, letterName } from './message-content.js'
import { queueOf } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { unlessRefused } from '../requests/requests.js'

/** The brokers' default. */
const MAX_RECONSUME_TIMES = 16
/** The shortest delay, and a retry limit that the dead letter cannot have reached. */
const SEND_BACK = { delayLevel: 1, maxReconsumeTimes: 2 ** 31 - 1 }

/** @throws InvalidArgumentError if the message does not name its original topic */
function requireOrigin(message: MessageExt): string {
  const topic = originOf(message)
  if (topic !== undefined) return topic
  throw new InvalidArgumentError(`message ${message.msgId} does not name its original topic: use resend() with a topic`)
}

/**
 * The errors of the dead letters whose topic no longer exists. A send would create that topic again, and a replay to
 * one group would bring back what was deleted.
 *
 * @param onlyGroup the group, if only that one gets the dead letters
 */
export async function checkOrigins(
  requests: AdminRequests,
  letters: readonly MessageExt[],
  onlyGroup: string | undefined,
  options: AdminCallOptions
): Promise<Map<MessageExt, InvalidArgumentError>> {
  // Java's orderly consumer leaves out its namespace, and Apache's broker does not add it.
  const namespace = onlyGroup?.includes('%') === true ? onlyGroup.split('%')[0] : undefined
  const errors = new Map<MessageExt, InvalidArgumentError>()
  for (const [topic, example] of new Map(letters.map(letter => [originOf(letter), letter]))) {
    if (topic === undefined) continue
    const names = [topic, wrapNamespace(namespace, topic)]
    // If a lookup is refused, the send reports what is wrong. A replay to one group may not need that permission.
    if ((await unlessRefused(isDeleted(requests, new Set(names), example, options))) !== true) continue
    const error = new InvalidArgumentError(
      `cannot replay a dead letter of topic ${excerpt(topic)}, which was deleted or has no running broker; ` +
        'create the topic again and repeat the replay, or discard the dead letter'
    )
    for (const letter of letters) if (originOf(letter) === topic) errors.set(letter, error)
  }
  return errors
}

/**
 * Whether the name servers know the topic of a dead letter by none of these names. They also lack it while its broker
 * restarts, so this waits as long as a send would until they list the broker that has the dead letter.
 */
async function isDeleted(
  requests: AdminRequests,
  names: ReadonlySet<string>,
  letter: MessageExt,
  options: AdminCallOptions
): Promise<boolean> {
  const limits = requests.limits(options)
  const deadlineMs = timers.now() + limits.timeoutMs
  // The topic is looked up once more after its broker was seen, which may have registered in between.
  for (let isBrokerListed = false; ;) {
    for (const name of names) if ((await requests.place(name, options)).brokers.length > 0) return false
    if (isBrokerListed || timers.now() >= deadlineMs) return true
    const route = await requests.instance.nameServerApi.getTopicRoute(letter.storedTopic, limits)
    isBrokerListed = route !== undefined && hasMaster(route, letter.brokerName)
    if (!isBrokerListed) await pause(RETRY_INTERVAL_MS)
  }
}

/** Options of a send. */
export interface CopyOptions extends AdminCallOptions {
  /**
   * Whether it is one of many that are in flight together. It then stays in its queue through retries, which keeps
   * their order, and waits for a quota as long as that takes.
   */
  readonly overlaps?: boolean
}

interface SentIds {
  readonly msgId: string
  readonly offsetMsgId: string
}

/**
 * Sends a new message.
 *
 * @param extra flags and encoded properties that applications cannot set, and the broker to try first
 */
export async function sendMessage(
  requests: AdminRequests,
  message: Message,
  { signal, overlaps }: CopyOptions,
  extra: { sysFlag: number; properties: string; brokerName?: string | undefined } = { sysFlag: 0, properties: '' }
): Promise<SentIds> {
  const { topic, flag, body } = message
  const msgId = createUniqueId(Date.now())
  const properties = message.encodeProperties(msgId) + extra.properties
  const fields = { sysFlag: extra.sysFlag, flag, bornTimestampMs: Date.now(), properties, body }
  if (checkedSignal(signal)?.aborted === true) throw new AbortedError('sending the message', signal!)
  // Brokers do not recognize a duplicate in a retry topic by its message id, which all retries of a message share.
  const copyId = topic.startsWith(RETRY_PREFIX) ? randomUUID() : undefined
  // Each has its own bulk, because an invalid message must not fail the later ones.
  const pace = overlaps === true && { keepsFirstQueue: true, bulk: new Bulk({ outlastsShutdown: false }) }
  const sent = requests.instance.innerProducer.send(
    topic,
    { ...fields, copyId, maxReconsumeTimes: MAX_RECONSUME_TIMES },
    {
      brokerName: extra.brokerName,
      ...pace,
      checksPriority: jobFieldsOf(message)?.includes('priority') === true
    }
  )
  return { msgId, offsetMsgId: await abortable('sending the message', sent, signal) }
}

/** Sends the body, tags, keys and user properties of a message as a new one. It keeps the first `msgId` in a property. */
export function sendCopy(
  requests: AdminRequests,
  message: MessageExt,
  topic: string,
  systemProperties: string,
  options: CopyOptions
): Promise<SentIds> {
  const { body, tags, keys, flag, orderingKey, liteTopic, priority, msgId } = message
  const { [REPLAY_OF]: _earlier, ...own } = copiedProperties(message.properties)
  const { storedTopic } = message
  const replayOf = storedTopic.startsWith(DEAD_LETTER_PREFIX) && { [REPLAY_OF]: letterName(storedTopic, msgId) }
  const properties = { [ORIGINAL_MSG_ID]: msgId, ...own, ...replayOf }
  const copy = messageFromStored({ topic, body, tags, keys, flag, orderingKey, liteTopic, priority, properties })
  // Keeps the compression type, and the flag of a body that could not be decompressed.
  const sysFlag = message.sysFlag & COMPRESSION_FLAGS
  // The broker takes the schedule of an ordinary user's copy from the stored message, so it has to be the one that has
  // that. A copy for one group becomes an ordinary job, and is deleted with its topic, only on a broker that has
  // the topic.
  const staysOnBroker = message.schedule !== undefined || topic.startsWith(RETRY_PREFIX)
  const brokerName = staysOnBroker ? message.brokerName : undefined
  return sendMessage(requests, copy, options, { sysFlag, properties: systemProperties, brokerName })
}

/** Sends a copy of a dead letter to its original topic. */
export async function republish(requests: AdminRequests, letter: MessageExt, options: CopyOptions): Promise<SentIds> {
  const origin = requireOrigin(letter)
  checkSendTopic(origin)
  return sendCopy(requests, letter, origin, '', options)
}

/**
 * Redelivers dead letters to one group. A copy in its retry topic starts with fresh attempts. But while the group holds queue locks,
 * brokers divert such a copy to the dead letters (`broker/processor/SendMessageProcessor.java#handleRetryAndDLQ`), so an orderly
 * group gets a send-back of the stored dead letter instead.
 */
export class GroupRedelivery {
  readonly group: string
  readonly #requests: AdminRequests
  #holdsLocks: boolean

  /** @param holdsLocks whether the group is known to be orderly and running */
  constructor(requests: AdminRequests, group: string, holdsLocks: boolean) {
    this.#requests = requests
    this.group = group
    this.#holdsLocks = holdsLocks
  }

  /** The topic that the next copy is sent to; undefined if dead letters are sent back instead. */
  get topic(): string | undefined {
    return this.#holdsLocks ? undefined : retryTopicOf(this.group)
  }

  /**
   * Redelivers one dead letter. `diverted` is its copy if that became a dead letter after all, because the group holds
   * locks that were not known. The caller has to send that one; no dead letter that is sent after this result is diverted.
   */
  async send(letter: MessageExt, options: CopyOptions): Promise<{ msgId: string; diverted?: MessageExt }> {
    const requests = this.#requests
    const origin = requireOrigin(letter)
    if (this.#holdsLocks) {
      const address = await requests.masterAddress(queueOf(letter), options)
      await requests.instance.brokerApi.consumerSendMessageBack(
        address,
        this.group,
        letter,
        SEND_BACK,
        requests.limits(options)
      )
      return { msgId: letter.msgId }
    }
    const retryTopic = retryTopicOf(this.group)
    const { msgId, offsetMsgId } = await sendCopy(
      requests,
      letter,
      retryTopic,
      encodeProperty(MessageConst.RETRY_TOPIC, origin),
      options
    )
    const findIn = (topic: string): Promise<MessageExt | undefined> =>
      findMessage(requests.instance, topic, offsetMsgId, options.signal).catch((error: unknown) => {
        // The topic is new, or the lookup is not permitted. The copy is stored either way, and must not be sent again.
        if (error instanceof RouteError || error instanceof BrokerError) return undefined
        throw error
      })
    // Apache's 5.5.1 shows a message only under the topic that it is stored in (`QueryMessageProcessor.java`).
    const stored = (await findIn(retryTopic)) ?? (await findIn(deadLetterTopicOf(this.group)))
    if (stored?.topic !== deadLetterTopicOf(this.group)) return { msgId }
    this.#holdsLocks = true
    return { msgId, diverted: stored }
  }
}
