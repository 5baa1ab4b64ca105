import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'

/** Where the servers see the balancer's connections come from. */
export const BALANCER_HOST = '127.0.0.9'

/** A TCP load balancer without health checks: each connection goes to the next of its backends. */
export class Balancer implements Disposable {
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer({ noDelay: true }, client => this.#pass(client))
  #turn = 0

  /** `backends` are `127.0.0.1:port`. A change applies to new connections. */
  private constructor(public backends: readonly string[]) {}

  static async start(backends: readonly string[]): Promise<Balancer> {
    const balancer = new Balancer(backends)
    await once(balancer.#server.listen(0, '127.0.0.1'), 'listening')
    return balancer
  }

  /** As with a forwarded port, its host is in no certificate. */
  get address(): string {
    return `localhost:${(this.#server.address() as AddressInfo).port}`
  }

  #pass(client: Socket): void {
    const port = Number(this.backends[this.#turn++ % this.backends.length]!.split(':')[1])
    const server = connect({ host: '127.0.0.1', port, localAddress: BALANCER_HOST, noDelay: true })
    this.#copy(client, server)
    this.#copy(server, client)
  }

  #copy(from: Socket, to: Socket): void {
    this.#sockets.add(from)
    // An error is followed by a close, which is passed on.
    from.on('error', () => undefined).on('close', () => to.destroySoon())
    from.pipe(to)
  }

  [Symbol.dispose](): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}
