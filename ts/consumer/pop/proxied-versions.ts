import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import type { GroupContext } from '../grpc/session.js'

/**
 * An upgrade or a failover behind the proxy closes no connection of this client, so a version is only trusted so long.
 */
const TRUSTED_MS = 60_000

/** The versions of the brokers behind a proxy. Only a response that its remoting port has forwarded tells them. */
export class ProxiedVersions {
  readonly #context: GroupContext
  readonly #address: string
  readonly #known = new Map<string, { readonly version: number; readonly untilMs: number }>()

  constructor(context: GroupContext, address: string) {
    this.#context = context
    this.#address = address
  }

  /** 0 if it is unknown. */
  of(brokerName: string): number {
    return this.#known.get(brokerName)?.version ?? 0
  }

  /**
   * Reads an offset of the group if the version is outdated. That needs the same permissions as a receive of the topic.
   */
  async update(brokerName: string, topic: string): Promise<void> {
    if (timers.now() < (this.#known.get(brokerName)?.untilMs ?? -Infinity)) return
    const { instance, config } = this.#context
    const extFields = { consumerGroup: config.consumerGroup, topic, queueId: 0, bname: brokerName }
    const request = { code: RequestCode.QUERY_CONSUMER_OFFSET, extFields }
    const { code, version } = await instance.remoting.invoke(this.#address, request, instance.waitOptions())
    // A refusal may be the proxy's own. The receive that follows reports its cause.
    const isOfBroker = code === ResponseCode.SUCCESS || code === ResponseCode.QUERY_NOT_FOUND
    if (isOfBroker) this.#known.set(brokerName, { version, untilMs: timers.now() + TRUSTED_MS })
  }
}
