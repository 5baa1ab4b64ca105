import { MessageConst } from '../../message/properties.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { parseFastJson } from '../../route/fast-json.js'
import { idleTimeout } from '../idle-timeout.js'
import { type SendContent, withoutProperties } from './content.js'
import type { Master } from './master.js'
import type { Sender } from './sender.js'
import { IdleMap } from '../idle-map.js'

const PER_MESSAGE_PROPERTIES = [
  MessageConst.UNIQ_KEY,
  MessageConst.KEYS,
  MessageConst.SHARDING_KEY,
  MessageConst.PRIORITY
]

/**
 * Keeps a broker up to 5.3.3 from giving every message the id and keys of its list, by leaving those out of the header.
 * A topic with queues of type BatchCQ is the exception: it never delivers a list without an id. So a producer asks such
 * a broker for a topic's type before its first batch of Java's kind.
 */
export class QueueTypes {
  readonly #sender: Sender
  /** By address and topic, whether the queues are of type BatchCQ. */
  readonly #storesWhole = new IdleMap<boolean>()
  readonly #lookups = new Map<string, Promise<void>>()

  constructor(sender: Sender) {
    this.#sender = sender
  }

  /** Whether a list with an id has to wait for {@link find}. */
  isUnknown({ address, latest }: Master, topic: string): boolean {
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
  fit({ address, latest }: Master, list: SendContent): SendContent {
    if (latest?.copiesListHeader !== true) return list
    return this.#storesWhole.get(`${address} ${list.topic}`) ? list : withoutProperties(list, PER_MESSAGE_PROPERTIES)
  }

  async #hasBatchQueues(address: string, topic: string, timeoutMs: number): Promise<boolean> {
    const { instance, table } = this.#sender
    const request = { code: RequestCode.GET_TOPIC_CONFIG, extFields: { topic: table.wireTopic(topic) } }
    const { code, body } = await instance.remoting.invoke(address, request, idleTimeout(timeoutMs))
    // A send is about to create the topic, or the user may not read its settings.
    if (code !== ResponseCode.SUCCESS) return false
    const { attributes } = parseFastJson(body, 'the topic configuration') as { attributes?: Record<string, unknown> }
    return attributes?.['queue.type'] === 'BatchCQ'
  }
}
