import { BrokerError, InvalidArgumentError, RouteError, quoted } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import { decodeOffsetMessageId } from '../message/message-id.js'
import { KEY_SEPARATOR } from '../message/properties.js'
import { viewRecord } from '../message/view-record.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { ClientInstance } from './client-instance.js'
import type { KeyPage, KeyQuery } from './key-matches.js'
import { firstOf, keyMatches } from './key-matches.js'

/** How far back a lookup by unique id searches first (`impl/MQAdminImpl.java#queryMessageByUniqKey`). */
const UNIQUE_ID_DAYS = 3
const MS_PER_DAY = 24 * 60 * 60 * 1_000
/** The maximum number of index matches for one unique id, since hashes may collide. */
const UNIQUE_ID_MATCHES = 32
/** The end of an unbounded search (Java's `Long.MAX_VALUE`, limited to a safe integer). */
const FOREVER_MS = Number.MAX_SAFE_INTEGER

/**
 * The message with this id, an offset id or a unique one; undefined when there is none
 * (`client/consumer/DefaultMQPushConsumer.java#viewMessage`). The address in an offset id is contacted only if it
 * belongs to a broker of the topic. Otherwise all of those are asked, because one may advertise a host name or have moved.
 *
 * @param topic its name on the wire
 * @throws RouteError when the topic is not known, BrokerError, ConnectionError, TimeoutError, AbortedError
 */
export async function findMessage(
  instance: ClientInstance,
  topic: string,
  msgId: string,
  signal: AbortSignal | undefined
): Promise<MessageExt | undefined> {
  const brokers = await brokersOf(instance, topic)
  const place = /^(?:[0-9A-Fa-f]{32}|[0-9A-Fa-f]{56})$/.test(msgId) ? decodeOffsetMessageId(msgId) : undefined
  const view = async (brokerName: string, address: string): Promise<MessageExt | undefined> => {
    const request = { code: RequestCode.VIEW_MESSAGE_BY_ID, extFields: { topic, offset: place!.commitLogOffset } }
    const response = await instance.remoting.invoke(address, request, instance.waitOptions(signal))
    if (response.code !== ResponseCode.SUCCESS)
      throw new BrokerError(response.code, response.remark, address, request.code, response.extFields)
    return messagesIn(response.body, brokerName)[0]
  }
  if (place !== undefined) {
    const named = `${place.host.includes(':') ? `[${place.host}]` : place.host}:${place.port}`
    const owner = brokers.find(({ addresses }) => addresses.includes(named))
    if (owner !== undefined) return view(owner.brokerName, named)
  }
  const viewEverywhere = async (): Promise<MessageExt | undefined> => {
    if (place === undefined || place.commitLogOffset.isNegative()) return undefined
    // At that offset the other brokers have no message, or another one. The last search reports brokers that are down.
    const results = await Promise.allSettled(brokers.map(each => view(each.brokerName, each.addresses[0]!)))
    const found = results.flatMap(result => (result.status === 'fulfilled' && result.value ? [result.value] : []))
    return found.find(message => message.offsetMsgId === msgId.toUpperCase())
  }
  const search = async (beginTimestamp: number, endTimestamp: number): Promise<MessageExt | undefined> => {
    const query = { key: msgId, maxNum: UNIQUE_ID_MATCHES, beginTimestamp, endTimestamp }
    return (await queryBrokers(instance, topic, query, true, signal)).find(message => message.msgId === msgId)
  }
  // A search of all time reads every long-term file of the topic, and most lookups are for recent messages.
  const recently = Date.now() - UNIQUE_ID_DAYS * MS_PER_DAY
  const [recent] = await Promise.allSettled([search(recently, FOREVER_MS)])
  if (recent.status === 'fulfilled') return recent.value ?? (await viewEverywhere()) ?? search(0, recently)
  // An offset id needs no key index.
  const viewed = await viewEverywhere()
  if (viewed === undefined) throw recent.reason
  return viewed
}

/**
 * The newest `maxNum` messages with this key from each broker of the topic, in store order; possibly none
 * (`impl/MQAdminImpl.java#queryMessage`).
 *
 * @throws as {@link findMessage} and {@link keyMatches}, and InvalidArgumentError for a key with a space
 */
export async function findMessagesByKey(
  instance: ClientInstance,
  topic: string,
  query: KeyQuery,
  signal: AbortSignal | undefined
): Promise<MessageExt[]> {
  checkKey(query.key)
  const found = await queryBrokers(instance, topic, query, false, signal)
  return found.toReversed().sort((a, b) => a.storeTimestamp - b.storeTimestamp)
}

/** @throws InvalidArgumentError for a key with a space */
export function checkKey(key: string): void {
  if (typeof key === 'string' && key.includes(KEY_SEPARATOR)) {
    throw new InvalidArgumentError(
      `the key ${quoted(key)} cannot be found, because a space separates the keys of a message: look up one of its words, and send keys without spaces`
    )
  }
}

/** Queries all brokers. It fails if one of them does, unless another has the message with the unique id. */
async function queryBrokers(
  instance: ClientInstance,
  topic: string,
  query: KeyQuery,
  unique: boolean,
  signal: AbortSignal | undefined
): Promise<MessageExt[]> {
  const brokers = await brokersOf(instance, topic)
  const common = { topic, _UNIQUE_KEY_QUERY: String(unique), indexType: unique ? 'U' : 'K' }
  const responses = await Promise.allSettled(
    brokers.map(async ({ brokerName, addresses: [address] }) => {
      const ask = async (page: KeyQuery): Promise<KeyPage> => {
        const request = { code: RequestCode.QUERY_MESSAGE, extFields: { ...common, ...page } }
        const response = await instance.remoting.invoke(address!, request, instance.waitOptions(signal))
        if (response.code === ResponseCode.QUERY_NOT_FOUND) return { messages: [], nextBefore: '0' }
        if (response.code !== ResponseCode.SUCCESS)
          throw new BrokerError(response.code, response.remark, address!, request.code, response.extFields)
        return { messages: messagesIn(response.body, brokerName), nextBefore: response.extFields['nextBefore'] }
      }
      return unique ? (await ask(query)).messages : firstOf(keyMatches(ask, [brokerName, topic], query), query.maxNum)
    })
  )
  const found = responses.flatMap(response => (response.status === 'fulfilled' ? [response.value] : []))
  const failures = responses.flatMap((response): unknown[] => (response.status === 'rejected' ? [response.reason] : []))
  const messages = found.flat()
  const isFound = unique && messages.some(message => message.msgId === query.key)
  if (failures.length > 0 && !isFound) throw failures[0]
  return messages
}

/** The brokers of a topic, each with its master first. */
async function brokersOf(
  instance: ClientInstance,
  topic: string
): Promise<{ readonly brokerName: string; readonly addresses: readonly string[] }[]> {
  const route = await instance.nameServerApi.getTopicRoute(topic, instance.waitOptions())
  const brokers = (route?.brokerDatas ?? []).map(({ brokerName, brokerAddrs }) => ({
    brokerName,
    addresses: [...brokerAddrs].sort(([a], [b]) => a - b).map(([, address]) => address)
  }))
  if (brokers.length === 0)
    throw new RouteError(`no broker has the topic ${topic}, or it is not registered with the name servers yet`)
  return brokers
}

/** The messages of a response, whose records are concatenated. */
export function messagesIn(records: Buffer, brokerName: string): MessageExt[] {
  const messages: MessageExt[] = []
  for (let at = 0; at < records.length; at += records.readInt32BE(at)) {
    messages.push(viewRecord(records.subarray(at, at + records.readInt32BE(at)), { brokerName }))
  }
  return messages
}
