import { BrokerError } from '../../errors.js'
import { capabilitiesOf } from '../../remoting/capabilities.js'
import { ResponseCode, RequestCode } from '../../remoting/request-code.js'
import { parseFastJson } from '../../route/fast-json.js'
import { timers } from '../../timers.js'
import type { Sender } from './sender.js'
import { IdleMap } from '../idle-map.js'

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
  readonly #sender: Sender
  readonly #checks = new IdleMap<TopicCheck>()

  constructor(sender: Sender) {
    this.#sender = sender
  }

  /** The current knowledge. Starts a lookup if one is due. */
  check(topic: string): Readonly<TopicCheck> {
    let check = this.#checks.get(topic)
    if (check === undefined) this.#checks.set(topic, (check = { kind: undefined, pending: undefined, recheckAtMs: 0 }))
    const overdueMs = timers.now() - check.recheckAtMs
    // A steady sender never waits for a recheck. After a pause, a whole burst could lose its priorities before the
    // response.
    if (overdueMs >= RECHECK_MS && check.kind !== 'priority' && check.pending === undefined) check.kind = undefined
    if (check.kind === 'priority') this.#sender.table.get(topic)?.notePriorities()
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
    const { table } = this.#sender
    const { messageQueues } = table.get(topic) ?? (await table.find(topic))
    const oneOfEach = new Map(messageQueues.map(mq => [table.brokerNameOf(mq), mq]))
    return Promise.any([...oneOfEach.values()].map(async mq => this.#kindAt(await table.masterAddress(mq), topic)))
  }

  async #kindAt(address: string, topic: string): Promise<TopicKind> {
    const { instance, table, settings } = this.#sender
    const request = { code: RequestCode.GET_TOPIC_CONFIG, extFields: { topic: table.wireTopic(topic) } }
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
    const parsed = parseFastJson(response.body, 'the topic configuration') as { attributes?: Record<string, unknown> }
    return parsed.attributes?.['message.type'] === 'PRIORITY' ? 'priority' : 'ordinary'
  }
}
