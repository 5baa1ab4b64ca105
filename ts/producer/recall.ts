import { BrokerError, InvalidArgumentError, NotSupportedError, RouteError, quoted } from '../errors.js'
import { checkTopic } from '../client/validators.js'
import { ResponseCode } from '../remoting/request-code.js'
import type { ProducerContext } from './send/context.js'
import { DEAD_LETTER_PREFIX, RETRY_PREFIX } from '../message/topics.js'

/** The fields of a recall handle (`common/producer/RecallMessageHandle.java`). */
export interface RecallMessageHandle {
  readonly topic: string
  /** The broker that has it. */
  readonly brokerName: string
  /** When it is due, in epoch milliseconds. */
  readonly timestampMs: number
  /** Its unique id. */
  readonly messageId: string
}

/**
 * Reads a handle: base64url of `v1 topic broker timestamp id`.
 *
 * @throws InvalidArgumentError if the handle is malformed
 */
export function decodeRecallHandle(handle: string): RecallMessageHandle {
  const text =
    typeof handle === 'string' && /^[\w-]+={0,2}$/.test(handle) ? Buffer.from(handle, 'base64url').toString() : ''
  const [version, topic, brokerName, timestamp, messageId] = text.split(' ')
  if (version !== 'v1' || !topic || !brokerName || !timestamp || !messageId) {
    throw new InvalidArgumentError(
      `the recall handle ${quoted(handle)} is invalid; pass the recallHandle of a SendResult`
    )
  }
  return { topic, brokerName, timestampMs: Number(timestamp), messageId }
}

/**
 * Recalls a delayed message (`impl/producer/DefaultMQProducerImpl.java#recallMessage`). Success does not guarantee that
 * it is never delivered: the broker does not check whether the message is still pending.
 */
export async function recallMessage(
  { instance, config, table }: ProducerContext,
  name: string,
  recallHandle: string,
  limits: { timeoutMs: number; signal?: AbortSignal | undefined }
): Promise<string> {
  checkTopic(name)
  const topic = table.wireTopic(name)
  checkTopic(topic)
  if (topic.startsWith(RETRY_PREFIX) || topic.startsWith(DEAD_LETTER_PREFIX)) {
    throw new InvalidArgumentError(`messages cannot be recalled from topic ${topic}`)
  }
  const { brokerName } = decodeRecallHandle(recallHandle)
  if (table.get(topic) === undefined) await table.find(topic)
  const address = instance.routes.masterAddress(brokerName) ?? instance.anyBrokerAddress(topic)
  if (address === undefined) throw new RouteError(`no broker of topic ${topic} is known, so nothing was recalled`)
  const header = { producerGroup: config.producerGroup, topic, recallHandle, bname: brokerName }
  try {
    return await instance.brokerApi.recallMessage(address, header, limits)
  } catch (error) {
    if (!(error instanceof BrokerError) || error.responseCode !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED) throw error
    throw new NotSupportedError(`the broker ${address} cannot recall messages: ${error.message}`, { cause: error })
  }
}
