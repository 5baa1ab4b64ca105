/** The one way by which a group receives messages and settles them, directly at a broker or through Apache's proxy. */
import type { Receipt } from '../grpc/records.js'
import type { GroupContext } from '../grpc/session.js'
import type { Offsets } from './carried-acks.js'
import type { ProxyRequests } from './proxy-requests.js'
import type { Change, PopCheckpoint, PopRequest, PopResponse } from './requests.js'
import { PopRequests, ProxyRefusal } from './requests.js'

/** The proxy holds every receive that finds nothing for this long, even one that asks for no wait. */
export const PROXY_POLL_MS = 5_000

/** The messages that one receive through a proxy took from one queue. */
export interface ProxyCheckpoint extends Pick<
  PopCheckpoint,
  'brokerName' | 'topic' | 'queueId' | 'popTime' | 'invisibleTime'
> {
  readonly liteTopic?: undefined
  /** By offset. */
  readonly receipts: ReadonlyMap<number, Receipt>
}

/** Together with an offset, it identifies one delivery of a message. */
export type Checkpoint = PopCheckpoint | ProxyCheckpoint

export function isOfProxy(checkpoint: Checkpoint): checkpoint is ProxyCheckpoint {
  return 'receipts' in checkpoint
}

function areOfBrokers(offsets: ReadonlyMap<Checkpoint, readonly number[]>): offsets is Offsets {
  for (const checkpoint of offsets.keys()) if (isOfProxy(checkpoint)) return false
  return true
}

/** The requests that settle deliveries. */
export interface Settling {
  /** Returns the checkpoints that had expired, if the server reports that. */
  ack(brokerName: string, offsets: ReadonlyMap<Checkpoint, readonly number[]>): Promise<Checkpoint[]>
  /** Returns the checkpoint that replaces the given one for this message. */
  changeInvisibleTime(old: Checkpoint, offset: number, change: Change): Promise<Checkpoint>
  /** See {@link PopRequests.successorOf}. */
  successorOf(old: Checkpoint, offset: number): Checkpoint | undefined
}

/** A group's sessions with proxies, by address. */
export class Proxies {
  readonly #sessions = new Map<string, Promise<ProxyRequests>>()

  get isEmpty(): boolean {
    return this.#sessions.size === 0
  }

  has(address: string): boolean {
    return this.#sessions.has(address)
  }

  /** The first call loads the code for gRPC. */
  at(address: string, context: GroupContext): Promise<ProxyRequests> {
    let session = this.#sessions.get(address)
    if (session === undefined) {
      session = import('./proxy-requests.js').then(({ ProxyRequests }) => new ProxyRequests(context, address))
      this.#sessions.set(address, session)
    }
    return session
  }

  async close(): Promise<void> {
    await Promise.all([...this.#sessions.values()].map(async session => (await session).close()))
  }
}

/** Uses remoting, until an address turns out to be a proxy's. */
export class PopTransport implements Settling {
  readonly context: GroupContext
  readonly #remoting: PopRequests
  readonly #proxies: Proxies

  /** @param proxies their owner closes them */
  constructor(context: GroupContext, proxies: Proxies) {
    this.context = context
    this.#remoting = new PopRequests(context.instance, context.config.consumerGroup)
    this.#proxies = proxies
  }

  async pop(request: PopRequest): Promise<PopResponse<Checkpoint>> {
    const { brokerName } = request
    if (this.#isBehindProxy(brokerName)) return (await this.#proxyOf(brokerName)).pop(request)
    try {
      return await this.#remoting.pop(request)
    } catch (error) {
      if (!(error instanceof ProxyRefusal)) throw error
      // It takes no messages, because the caller has to store where the group starts first.
      return (await this.#proxyOf(brokerName)).pop({ ...request, maxMessages: 0, pollMs: 0 })
    }
  }

  ack(brokerName: string, offsets: ReadonlyMap<Checkpoint, readonly number[]>): Promise<Checkpoint[]> {
    if (areOfBrokers(offsets)) return this.#remoting.ack(brokerName, offsets)
    const ofBroker = new Map<PopCheckpoint, readonly number[]>()
    const ofProxy = new Map<ProxyCheckpoint, readonly number[]>()
    for (const [checkpoint, acked] of offsets) {
      if (isOfProxy(checkpoint)) ofProxy.set(checkpoint, acked)
      else ofBroker.set(checkpoint, acked)
    }
    const requests: Promise<Checkpoint[]>[] = [this.#proxyOf(brokerName).then(proxy => proxy.ack(ofProxy))]
    if (ofBroker.size > 0) requests.push(this.#remoting.ack(brokerName, ofBroker))
    return Promise.all(requests).then(expired => expired.flat())
  }

  async changeInvisibleTime(old: Checkpoint, offset: number, change: Change): Promise<Checkpoint> {
    if (!isOfProxy(old)) return this.#remoting.changeInvisibleTime(old, offset, change)
    return (await this.#proxyOf(old.brokerName)).changeInvisibleTime(old, offset, change)
  }

  successorOf(old: Checkpoint, offset: number): Checkpoint | undefined {
    return isOfProxy(old) ? undefined : this.#remoting.successorOf(old, offset)
  }

  /** Has the proxy make a dead letter, without a reason. The delivery still has to be acknowledged. */
  async deadLetter(checkpoint: ProxyCheckpoint, offset: number): Promise<void> {
    await (await this.#proxyOf(checkpoint.brokerName)).deadLetter(checkpoint, offset)
  }

  /** How many retries the messages of a checkpoint get. */
  async retryLimit(checkpoint: Checkpoint): Promise<number> {
    if (!isOfProxy(checkpoint)) return this.context.retryLimit(checkpoint.brokerName)
    return (await this.#proxyOf(checkpoint.brokerName)).retryLimit()
  }

  #isBehindProxy(brokerName: string): boolean {
    return !this.#proxies.isEmpty && this.#proxies.has(this.context.instance.requireMaster(brokerName))
  }

  async #proxyOf(brokerName: string): Promise<ProxyRequests> {
    return this.#proxies.at(this.context.instance.requireMaster(brokerName), this.context)
  }
}
