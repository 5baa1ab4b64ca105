import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'

/** Stands in front of a broker, and breaks the connection that carries a chosen text. */
export class LossyProxy implements Disposable {
  target = 0
  /** The requests that {@link holdRequest} has kept back. */
  readonly held: Buffer[] = []
  /** How many connections it has broken. */
  broken = 0
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer({ noDelay: true }, client => this.#accept(client))
  #fault: { text: string; holds: boolean; meanwhile?: () => Promise<void> } | undefined

  static async open(): Promise<LossyProxy> {
    const proxy = new LossyProxy()
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** The next request with this text is served, but its connection ends instead of the response, after `meanwhile`. */
  loseResponse(text: string, meanwhile = async (): Promise<void> => undefined): void {
    this.#fault = { text, holds: false, meanwhile }
  }

  /** The next request with this text does not arrive, and its connection ends. */
  holdRequest(text: string): void {
    this.#fault = { text, holds: true }
  }

  [Symbol.dispose](): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #accept(client: Socket): void {
    const server = connect({ host: '127.0.0.1', port: this.target, noDelay: true })
    let meanwhile: (() => Promise<void>) | undefined
    let isBreaking = false
    const end = (): void => [client, server].forEach(socket => socket.destroy())
    for (const socket of [client, server]) {
      this.#sockets.add(socket)
      socket.on('error', () => undefined).on('close', () => isBreaking || end())
    }
    client.on('data', (bytes: Buffer) => {
      const fault = this.#fault
      if (fault !== undefined && bytes.includes(fault.text)) {
        this.#fault = undefined
        this.broken++
        meanwhile = fault.meanwhile
        if (fault.holds) return void (this.held.push(bytes), end())
      }
      server.write(bytes)
    })
    server.on('data', (bytes: Buffer) => {
      if (isBreaking) return
      isBreaking = meanwhile !== undefined && bytes.includes('queueOffset')
      if (isBreaking) void meanwhile!().then(end)
      else client.write(bytes)
    })
  }
}
