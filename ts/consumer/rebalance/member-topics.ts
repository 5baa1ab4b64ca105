import type { ClientInstance } from '../../client/client-instance.js'
import { DIVIDES_BY_TOPIC_PROPERTY } from '../../client/consumer-info.js'
import { mapPaced } from '../../client/paced.js'
import { Rounds } from '../../client/rounds.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseFastJson } from '../../route/fast-json.js'
import { timers } from '../../timers.js'

/** While the members stay the same, they are asked this rarely, because each asks all others. */
const REFRESH_MS = 10_000

/** What a member has told about itself. */
interface Told {
  readonly topics: readonly string[]
  readonly dividesByTopic: boolean
}

/**
 * Finds out which members lack a topic, on a broker that does not say so. Apache's knows only the topics of the latest
 * heartbeat, but passes a request on to a member. Nobody is asked until there is a sign that the topics differ.
 */
export class MemberTopics {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #ownTopics: () => Iterable<string>
  readonly #rounds = new Rounds(() => this.#ask())
  /** By client id. A member that has not responded is missing. */
  #told: ReadonlyMap<string, Told> = new Map()
  #latest: { readonly address: string; readonly others: readonly string[] } | undefined
  #askedMs = -Infinity
  #differ = false

  constructor(instance: ClientInstance, group: string, ownTopics: () => Iterable<string>) {
    this.#instance = instance
    this.#group = group
    this.#ownTopics = ownTopics
  }

  /** Whether the broker may lack this member's topics after the heartbeat of another. */
  get differ(): boolean {
    return this.#differ
  }

  /** The broker has had other topics than this member. */
  suspect(): void {
    if (this.#differ || this.#latest === undefined) return
    this.#differ = true
    void this.#rounds.next()
  }

  /** Takes a list of members from a broker that does not know their topics. */
  listed(address: string, clientIds: readonly string[], hasChanged: boolean): void {
    this.#latest = { address, others: [...new Set(clientIds)].filter(id => id !== this.#instance.clientId) }
    if (this.#differ && (hasChanged || timers.now() - this.#askedMs >= REFRESH_MS)) void this.#rounds.next()
  }

  /** The members that get no queue of a topic. There are none if any subscriber might divide it among all. */
  without(topic: string): string[] {
    if (!this.#differ || topic.startsWith(RETRY_PREFIX)) return []
    const { others } = this.#latest!
    const lacking = others.filter(id => this.#told.get(id)?.topics.includes(topic) === false)
    const agree = others.every(id => lacking.includes(id) || this.#told.get(id)?.dividesByTopic === true)
    return agree ? lacking : []
  }

  async #ask(): Promise<void> {
    const { address, others } = this.#latest!
    this.#askedMs = timers.now()
    const entries = await mapPaced(others, async clientId => {
      // A member that does not respond keeps its share, and the difference itself is reported.
      const told = await this.#request(address, clientId).catch(() => this.#told.get(clientId))
      return told === undefined ? [] : [[clientId, told] as const]
    })
    const before = JSON.stringify([...this.#told])
    this.#told = new Map(entries.flat())
    const own = withoutRetries(this.#ownTopics()).join()
    this.#differ = others.some(id => this.#told.get(id)?.topics.join() !== own)
    if (JSON.stringify([...this.#told]) !== before) this.#instance.rebalanceImmediately()
  }

  async #request(address: string, clientId: string): Promise<Told> {
    const instance = this.#instance
    const fields = { consumerGroup: this.#group, clientId, jstackEnable: false }
    const code = RequestCode.GET_CONSUMER_RUNNING_INFO
    const { body } = await instance.brokerApi.invoke(address, code, fields, instance.waitOptions())
    const { properties, subscriptionSet } = parseFastJson(body, "a member's running info") as {
      properties?: Record<string, unknown>
      subscriptionSet: { topic: unknown }[]
    }
    return {
      topics: withoutRetries(subscriptionSet.map(({ topic }) => String(topic))),
      dividesByTopic: properties?.[DIVIDES_BY_TOPIC_PROPERTY] === 'true'
    }
  }
}

/** Sorted. */
export function withoutRetries(topics: Iterable<string>): string[] {
  return [...topics].filter(topic => !topic.startsWith(RETRY_PREFIX)).sort()
}
