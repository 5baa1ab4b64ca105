import { type Socket, connect } from 'node:net'
import { TcpProxy } from '../../support/tcp-proxy.js'

/** Where the servers see the balancer's connections come from. */
export const BALANCER_HOST = '127.0.0.9'

/** A TCP load balancer without health checks: each connection goes to the next of its backends. */
export class Balancer extends TcpProxy {
  #turn = 0

  /** `backends` are `127.0.0.1:port`. A change applies to new connections. */
  constructor(public backends: readonly string[]) {
    super()
  }

  /** As with a forwarded port, its host is in no certificate. */
  override get address(): string {
    return `localhost:${this.port}`
  }

  protected override dial(): Socket {
    const port = Number(this.backends[this.#turn++ % this.backends.length]!.split(':')[1])
    return connect({ host: '127.0.0.1', port, localAddress: BALANCER_HOST, noDelay: true })
  }
}
