import { MessageQueue } from '../message/message-queue.js'
import { isSystemTopic } from './validators.js'
import { DEAD_LETTER_PREFIX, RETRY_PREFIX } from '../message/topics.js'

/**
 * Topics and groups of a namespace: `namespace%name` on the wire, `name` for the user
 * (`remoting/protocol/NamespaceUtil.java`). With no namespace all names are the same.
 *
 * @packageDocumentation
 */

const SEPARATOR = '%'
const PREFIXES = [RETRY_PREFIX, DEAD_LETTER_PREFIX]
const SYSTEM_GROUP_PREFIX = 'CID_RMQ_SYS_'

/** What {@link isNamespace} requires, for error messages. */
export const NAMESPACE_RULE = 'must be made of letters, digits, _, - and |'

/** A namespace has the characters of a topic, except for the separator. Tencent's are `<cluster id>|<name>`. */
export function isNamespace(given: unknown): given is string {
  return typeof given === 'string' && /^[\w|-]+$/.test(given)
}

/**
 * The name on the wire. System topics and groups have no namespace. An existing namespace is not added twice, and in a
 * retry or dead-letter topic it follows the prefix (`#wrapNamespace`).
 */
export function wrapNamespace(namespace: string | undefined, name: string): string {
  if (namespace === undefined) return name
  const prefix = prefixOf(name)
  const plain = name.slice(prefix.length)
  if (plain.startsWith(namespace + SEPARATOR) || isSystemResource(name)) return name
  return prefix + namespace + SEPARATOR + plain
}

/** The name for the user; a name of another namespace, or of none, is unchanged (`#withoutNamespace`). */
export function withoutNamespace(namespace: string | undefined, name: string): string {
  if (namespace === undefined) return name
  const prefix = prefixOf(name)
  const plain = name.slice(prefix.length)
  if (!plain.startsWith(namespace + SEPARATOR) || isSystemResource(name)) return name
  return prefix + plain.slice(namespace.length + SEPARATOR.length)
}

/** The queue with its wire name (`client/ClientConfig.java#queueWithNamespace`). */
export function queueWithNamespace(namespace: string | undefined, mq: MessageQueue): MessageQueue {
  const topic = wrapNamespace(namespace, mq.topic)
  return topic === mq.topic ? mq : new MessageQueue(topic, mq.brokerName, mq.queueId)
}

/** The queue without its namespace (the inverse of `client/ClientConfig.java#queueWithNamespace`). */
export function queueWithoutNamespace(namespace: string | undefined, mq: MessageQueue): MessageQueue {
  const topic = withoutNamespace(namespace, mq.topic)
  return topic === mq.topic ? mq : new MessageQueue(topic, mq.brokerName, mq.queueId)
}

/**
 * The namespace in an instance's endpoint: `MQ_INST_1_abc` for `http://MQ_INST_1_abc.region.example.com:80`
 * (`common/utils/NameServerAddressUtils.java#parseInstanceIdFromEndpoint`); undefined for every other address.
 *
 * @param address `host:port`, or the whole endpoint
 */
export function namespaceOfEndpoint(address: string): string | undefined {
  return /^(?:\w+:\/\/)?(MQ_INST_\w+_\w+)\./.exec(address)?.[1]
}

function prefixOf(name: string): string {
  return PREFIXES.find(prefix => name.startsWith(prefix)) ?? ''
}

function isSystemResource(name: string): boolean {
  return isSystemTopic(name) || name.startsWith(SYSTEM_GROUP_PREFIX)
}
