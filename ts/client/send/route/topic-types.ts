/**
 * What a producer has to ask a broker about a topic, because routes do not say it.
 *
 * @packageDocumentation
 */
import { BrokerError } from '../../../errors.js'
import { MessageConst } from '../../../message/properties.js'
import { capabilitiesOf } from '../../../remoting/capabilities.js'
import { RequestCode, ResponseCode } from '../../../remoting/request-code.js'
import type { RemotingCommand, RemotingRequest } from '../../../remoting/types.js'
import { parseFastJson } from '../../../route/fast-json.js'
import { timers } from '../../../timers.js'
import type { Features } from '../../broker-features.js'
import { IdleMap } from '../../idle-map.js'
import { idleTimeout } from '../../idle-timeout.js'
import { type SendContent, withoutProperties } from '../model/content.js'
import type { PublishTable, Routing } from './publish-table.js'

/** A topic is looked up again after this long, because its type can change. */
const RECHECK_MS = 5_000

/** `hidden`: a proxy never tells a topic's type, nor does a broker that denies `Get` on it. */
export type TopicKind = 'priority' | 'ordinary' | 'hidden'

/** What is known of one topic. */
export interface TopicCheck {
  /** Undefined until a broker has responded. */
  kind: TopicKind | undefined
  /** The lookup in flight. It never rejects. */
  pending: Promise<void> | undefined
  recheckAtMs: number
}

/** Finds out which topics deliver by priority; Apache's routes do not have a topic's type. */
export class PriorityTopics {
  readonly #routing: Routing
  readonly #checks = new IdleMap<TopicCheck>()

  constructor(routing: Routing) {
    this.#routing = routing
  }

  /** The current knowledge. Starts a lookup if one is due. */
  check(topic: string): Readonly<TopicCheck> {
    let check = this.#checks.get(topic)
    if (check === undefined) this.#checks.set(topic, (check = { kind: undefined, pending: undefined, recheckAtMs: 0 }))
    const overdueMs = timers.now() - check.recheckAtMs
    // A steady sender never waits for a recheck. After a pause, a whole burst could lose its priorities before the
    // response.
    if (overdueMs >= RECHECK_MS && check.kind !== 'priority' && check.pending === undefined) check.kind = undefined
    if (check.kind === 'priority') this.#routing.table.get(topic)?.notePriorities()
    if (overdueMs >= 0) check.pending ??= this.#lookUp(topic, check)
    return check
  }

  #lookUp(topic: string, check: TopicCheck): Promise<void> {
    return this.#kindOf(topic)
      .then(kind => void (check.kind = kind))
      .catch(() => {
        // The sends report a missing route or an unreachable broker themselves.
      })
      .finally(() => {
        if (check.kind !== undefined) check.recheckAtMs = timers.now() + RECHECK_MS
        check.pending = undefined
      })
  }

  /** The first broker that responds decides, so that a frozen one delays no send. */
  async #kindOf(topic: string): Promise<TopicKind> {
    const { table } = this.#routing
    const { messageQueues } = table.get(topic) ?? (await table.find(topic))
    const oneOfEach = new Map(messageQueues.map(mq => [table.brokerNameOf(mq), mq]))
    return Promise.any([...oneOfEach.values()].map(async mq => this.#kindAt(await table.masterAddress(mq), topic)))
  }

  async #kindAt(address: string, topic: string): Promise<TopicKind> {
    const { instance, table, settings } = this.#routing
    const request = settingsRequest(table, topic)
    const response = await instance.remoting.invoke(address, request, { timeoutMs: settings.sendMsgTimeout })
    const { code } = response
    // A send is about to create it, without attributes.
    if (code === ResponseCode.TOPIC_NOT_EXIST) return 'ordinary'
    if (!capabilitiesOf(response.version).hasAttributes) return 'ordinary'
    if (code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) return 'hidden'
    // A producer needs only `Pub`, and the routes of our brokers tell the type too.
    if (code === ResponseCode.NO_PERMISSION) return (await table.find(topic)).hasPriorities ? 'priority' : 'hidden'
    if (code !== ResponseCode.SUCCESS)
      throw new BrokerError(code, response.remark, address, request.code, response.extFields)
    return attributeIn(response, 'message.type') === 'PRIORITY' ? 'priority' : 'ordinary'
  }
}

const PER_MESSAGE_PROPERTIES = [
  MessageConst.UNIQ_KEY,
  MessageConst.KEYS,
  MessageConst.SHARDING_KEY,
  MessageConst.PRIORITY
]

interface KnownMaster {
  readonly address: string | undefined
  readonly latest: Features | undefined
}

/**
 * Keeps a broker up to 5.3.3 from giving every message the id and keys of its list, by leaving those out of the header.
 * A topic with queues of type BatchCQ is the exception: it never delivers a list without an id. So a producer asks such
 * a broker for a topic's type before its first batch of Java's kind.
 */
export class QueueTypes {
  readonly #routing: Routing
  /** By address and topic, whether the queues are of type BatchCQ. */
  readonly #storesWhole = new IdleMap<boolean>()
  readonly #lookups = new Map<string, Promise<void>>()

  constructor(routing: Routing) {
    this.#routing = routing
  }

  /** Whether a list with an id has to wait for {@link find}. */
  isUnknown({ address, latest }: KnownMaster, topic: string): boolean {
    if (latest?.copiesListHeader !== true || !latest.hasAttributes) return false
    return this.#storesWhole.get(`${address} ${topic}`) === undefined
  }

  /** Calls for one topic and broker share their request. @throws the errors of a request */
  find(address: string, topic: string, timeoutMs: number): Promise<void> {
    const key = `${address} ${topic}`
    let lookup = this.#lookups.get(key)
    if (lookup !== undefined) return lookup
    lookup = this.#hasBatchQueues(address, topic, timeoutMs)
      .then(storesWhole => void this.#storesWhole.set(key, storesWhole))
      .finally(() => this.#lookups.delete(key))
    this.#lookups.set(key, lookup)
    return lookup
  }

  /** A list as its broker needs it. */
  fit({ address, latest }: KnownMaster, list: SendContent): SendContent {
    if (latest?.copiesListHeader !== true) return list
    return this.#storesWhole.get(`${address} ${list.topic}`) ? list : withoutProperties(list, PER_MESSAGE_PROPERTIES)
  }

  async #hasBatchQueues(address: string, topic: string, timeoutMs: number): Promise<boolean> {
    const { instance, table } = this.#routing
    const response = await instance.remoting.invoke(address, settingsRequest(table, topic), idleTimeout(timeoutMs))
    // A send is about to create the topic, or the user may not read its settings.
    return response.code === ResponseCode.SUCCESS && attributeIn(response, 'queue.type') === 'BatchCQ'
  }
}

function settingsRequest(table: PublishTable, topic: string): RemotingRequest {
  return { code: RequestCode.GET_TOPIC_CONFIG, extFields: { topic: table.wireTopic(topic) } }
}

function attributeIn({ body }: RemotingCommand, name: string): unknown {
  const { attributes } = parseFastJson(body, 'the topic configuration') as { attributes?: Record<string, unknown> }
  return attributes?.[name]
}
