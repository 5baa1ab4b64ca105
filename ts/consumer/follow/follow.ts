import { checkedSignal } from '../../abort-listeners.js'
import { CLIENT_OPTIONS, impliedNamespace } from '../../client/client-config.js'
import { withoutNamespace } from '../../client/namespace.js'
import { ConfigError, InvalidArgumentError, quoted } from '../../errors.js'
import { checkLiteTopic } from '../../message/lite-topic.js'
import { sentSoFar } from '../../message/message-id.js'
import type { AnyTopic, ByTopic, GivenTopic, TagOf, TopicDefinition, TopicMessage } from '../../message/typed-topic.js'
import { custom, readOptions } from '../../options.js'
import { epochMs, isTimeObject } from '../../time.js'
import { timers } from '../../timers.js'
import { readValue } from '../member/deserializing.js'
import { DefinedTopics, subscriptionOf } from '../subscription/defined-topics.js'
import { Cursor } from './cursor.js'
import type { FollowOptions, TopicFollowOptions } from './options.js'
import type { FollowedMessage, Following } from './reader.js'
import { FollowReader } from './reader.js'

type Given = FollowOptions | TopicFollowOptions<TopicDefinition, string>
/**
 * Allows every filter. It keeps the compiler from widening a tag to a string.
 *
 * @group Supporting types, not for direct use
 */
export interface KeepsTag<Tag> {
  readonly filter?: FollowOptions['filter'] | Tag | readonly Tag[] | null
}

/** Checked below. They are in the table so that a misspelling gets its suggestion. */
const OWN = custom<unknown>(undefined, (_key, given) => given)
const OPTIONS = { ...CLIENT_OPTIONS, topic: OWN, liteTopic: OWN, filter: OWN, from: OWN, signal: OWN }

/**
 * Reads a topic or a lite topic without a consumer group, and then waits for more. It stores nothing on the broker.
 *
 * ```ts
 * const from = request.headers['last-event-id']
 * for await (const message of follow({ namesrvAddr, topic: 'Chats', liteTopic: 'session-42', from, signal })) {
 *   response.write(`id: ${message.cursor}\ndata: ${message.body}\n\n`)
 * }
 * ```
 *
 * The loop ends when the signal fires or you leave it. It outlasts restarts and failovers, which are reported to `onError`, as are
 * messages that expired unread (`MessagesExpiredError`). Readers with the same client options share their connections, and keep the
 * process alive.
 *
 * The loop throws a RouteError if no name server responds at its start, after trying for a second, and a BrokerError if
 * a broker refuses the read.
 *
 * @param options `topic` may be the result of {@link defineTopic}. An unreadable message is then reported and
 *   delivered, and reading its `value` throws
 * @throws InvalidArgumentError if a name or the filter is invalid, or `from` is not a cursor of this topic and lite topic
 * @throws ConfigError if an option is unknown or invalid
 */
export function follow<Topic extends AnyTopic = AnyTopic, Tag extends TagOf<Topic> = TagOf<Topic>>(
  options: ByTopic<Topic, FollowOptions, TopicFollowOptions<Topic, Tag>> & KeepsTag<Tag>
): AsyncIterableIterator<GivenTopic<Topic, FollowedMessage, FollowedMessage & TopicMessage<Topic, Tag>>>
export function follow(options: Given): AsyncIterableIterator<FollowedMessage> {
  const following = readFollowing(options)
  const schemas = new DefinedTopics()
  schemas.set(options.topic, following.config.namespace)
  // Without a group there are no dead letters.
  const reading = { deserializer: undefined, schemas, whenUnreadable: 'fail' } as const
  let reader: FollowReader | undefined
  async function* read(): AsyncGenerator<FollowedMessage, undefined> {
    if (following.signal?.aborted === true) return
    reader = new FollowReader(following)
    try {
      for (let message; (message = await reader.next()) !== undefined;) {
        readValue(message, reading, reader.status.report)
        yield message
      }
    } finally {
      await reader.close()
    }
  }
  const messages = read()
  return {
    next: () => messages.next(),
    // A generator would first wait for the message that `next()` has asked for, and a destroyed stream would never let go.
    return() {
      void reader?.close()
      return messages.return(undefined)
    },
    [Symbol.asyncIterator]() {
      return this
    }
  }
}

/** @throws as {@link follow} */
export function readFollowing(options: Given): Following {
  if (typeof options !== 'object' || options === null) {
    throw new ConfigError(`follow() takes an object such as { namesrvAddr, topic }, not ${quoted(options)}`)
  }
  const { topic: named, liteTopic, filter, from: given, signal, ...client } = options
  const config = readOptions('follow()', OPTIONS, client)
  const namespace = config.namespace ?? impliedNamespace(config)
  const subscription = subscriptionOf({ namespace }, named, filter ?? null)
  const topic = withoutNamespace(namespace, subscription.topic)
  const stream = liteTopic === undefined ? `topic ${topic}` : `lite topic ${checkLiteTopic(liteTopic)} of ${topic}`
  if (liteTopic !== undefined && filter !== undefined) {
    throw new InvalidArgumentError(`${stream} cannot have a filter; skip its messages in the loop`)
  }
  const from = (Array.isArray(given) && given.length === 1 ? given[0] : given) ?? ''
  const isCursor = !isTimeObject(from) && from !== '' && from !== 'first' && from !== 'end'
  const cursor = isCursor ? Cursor.parse(stream, from) : new Cursor(stream)
  if (isTimeObject(from)) cursor.sinceMs = epochMs('from', from)
  if (from === 'end') cursor.sinceMs = Date.now()
  return {
    config,
    topic,
    wireTopic: subscription.topic,
    liteTopic,
    filter: filter === undefined ? undefined : subscription,
    cursor,
    notBeforeMs: isTimeObject(from) ? cursor.sinceMs : 0,
    beginning: from === 'end' ? { atMs: timers.now(), wasSent: sentSoFar() } : undefined,
    signal: checkedSignal(signal)
  }
}
