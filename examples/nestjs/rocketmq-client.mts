import { ClientProxy, type ReadPacket, type WritePacket } from '@nestjs/microservices'
import { Producer } from 'rocketmq-native'

/** Reaches the handlers behind a `RocketMQServer`: `emit('Parcels', item)` with an event, `send('Prices', item)` with a request. */
export class RocketMQClient extends ClientProxy {
  readonly #producer: Producer
  #started: Promise<void> | undefined

  /** @param options without `namesrvAddr`, the environment variable NAMESRV_ADDR names the name servers */
  constructor(options: { namesrvAddr?: string | undefined; producerGroup: string }) {
    super()
    this.#producer = new Producer(options)
  }

  connect(): Promise<void> {
    this.#started ??= this.#producer.start().catch(error => {
      this.#started = undefined // the next call tries again
      throw error
    })
    return this.#started
  }

  close(): Promise<void> {
    return this.#producer.shutdown()
  }

  unwrap<T>(): T {
    return this.#producer as T
  }

  protected async dispatchEvent<T>({ pattern, data }: ReadPacket): Promise<T> {
    return (await this.#producer.send({ topic: this.normalizePattern(pattern), body: JSON.stringify(data) })) as T
  }

  protected publish({ pattern, data }: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    const unsubscribed = new AbortController()
    const request = { topic: this.normalizePattern(pattern), body: JSON.stringify(data) }
    this.#producer.request(request, { signal: unsubscribed.signal }, (err, reply) =>
      callback(reply === undefined ? { err } : { ...reply.json<WritePacket>(), isDisposed: true })
    )
    return () => unsubscribed.abort()
  }
}
