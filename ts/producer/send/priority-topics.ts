import { ResponseCode, RequestCode } from '../../remoting/request-code.js'
import { isBefore5 } from '../../remoting/version.js'
import { parseFastJson } from '../../route/fast-json.js'
import { timers } from '../../timers.js'
import type { Sender } from './pending-send.js'

/** A topic that has no priorities, or whose lookup failed, is looked up again after this long, because its type can change. */
const RECHECK_MS = 5_000

/** What is known of one topic. */
export interface TopicCheck {
  /** Whether every broker has reported that the topic has no priorities. */
  isOrdinary: boolean
  /** The lookup in flight. It never rejects. */
  pending: Promise<void> | undefined
  recheckAtMs: number
}

/**
 * Finds out which topics deliver by priority; routes do not have a topic's type. A topic counts as one until its brokers report
 * otherwise, which a proxy never does, nor a broker that denies `Get` on the topic.
 */
export class PriorityTopics {
  readonly #context: Sender
  readonly #checks = new Map<string, TopicCheck>()

  constructor(context: Sender) {
    this.#context = context
  }

  /** The current knowledge. Starts a lookup if one is due. */
  check(topic: string): Readonly<TopicCheck> {
    let check = this.#checks.get(topic)
    if (check === undefined)
      this.#checks.set(topic, (check = { isOrdinary: false, pending: undefined, recheckAtMs: 0 }))
    if (check.recheckAtMs !== Infinity && timers.now() >= check.recheckAtMs) check.pending = this.#lookUp(topic, check)
    return check
  }

  async #lookUp(topic: string, check: TopicCheck): Promise<void> {
    const { table } = this.#context
    check.recheckAtMs = Infinity
    try {
      const { messageQueues } = table.get(topic) ?? (await table.find(topic))
      const oneOfEach = new Map(messageQueues.map(mq => [table.brokerNameOf(mq), mq]))
      const each = [...oneOfEach.values()].map(async mq => this.#isOrdinaryAt(await table.masterAddress(mq), topic))
      check.isOrdinary = (await Promise.all(each)).every(Boolean)
      if (check.isOrdinary) check.recheckAtMs = timers.now() + RECHECK_MS
    } catch {
      // No message depends on the lookup, and the sends report an unreachable broker themselves.
      check.recheckAtMs = timers.now() + RECHECK_MS
    }
    check.pending = undefined
  }

  async #isOrdinaryAt(address: string, topic: string): Promise<boolean> {
    const { instance, table, config } = this.#context
    const request = { code: RequestCode.GET_TOPIC_CONFIG, extFields: { topic: table.wireTopic(topic) } }
    const response = await instance.remoting.invoke(address, request, { timeoutMs: config.sendMsgTimeout })
    // A send is about to create it, without attributes.
    if (response.code === ResponseCode.TOPIC_NOT_EXIST) return true
    if (response.code !== ResponseCode.SUCCESS) return isBefore5(response.version)
    const parsed = parseFastJson(response.body, 'the topic configuration') as { attributes?: Record<string, unknown> }
    return parsed.attributes?.['message.type'] !== 'PRIORITY'
  }
}
