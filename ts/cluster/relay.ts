import { once } from 'node:events'
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net'

export const LOOPBACK = '127.0.0.1'

/** One direction of a relayed connection. While it is blocked, bytes and the close are held back, as by a network that drops packets. */
class Flow {
  readonly #held: Buffer[] = []

  constructor(
    private readonly from: Socket,
    private readonly to: Socket,
    private readonly isBlocked: () => boolean
  ) {
    // An error is followed by a close, which is relayed.
    from.on('error', () => undefined).on('close', () => this.advance())
    from.on('data', (chunk: Buffer) => {
      this.#held.push(chunk)
      this.advance()
    })
    to.on('drain', () => this.advance())
  }

  advance(): void {
    if (this.isBlocked()) return void this.from.pause()
    for (const chunk of this.#held.splice(0)) this.to.write(chunk)
    // On a destroyed socket, each `destroySoon()` would leave a listener behind.
    if (this.from.destroyed && this.to.destroyed) return
    if (this.from.destroyed) this.to.destroySoon()
    else if (this.to.writableNeedDrain) this.from.pause()
    else this.from.resume()
  }
}

/** Whether a connection is blocked towards the server, and towards the client. */
export type Blockage = () => readonly [up: boolean, down: boolean]

/** Gets what a client sends, until it knows the blockage of that connection. Nothing is blocked before that. */
export type Classifier = (bytes: Buffer) => Blockage | undefined

/** Forwards TCP connections to a port of this machine. */
export class Relay {
  readonly #server: Server
  readonly #flows = new Map<Socket, Flow>()

  private constructor(target: number, classify: Classifier) {
    this.#server = createServer({ noDelay: true }, client => {
      const server = connect({ host: LOOPBACK, port: target, noDelay: true })
      let blockage: Blockage | undefined
      client.on('data', (chunk: Buffer) => (blockage ??= classify(chunk)))
      this.#flows.set(client, new Flow(client, server, () => blockage?.()[0] === true))
      this.#flows.set(server, new Flow(server, client, () => blockage?.()[1] === true))
      const forget = (): void => {
        if (client.destroyed && server.destroyed) for (const socket of [client, server]) this.#flows.delete(socket)
      }
      for (const socket of [client, server]) socket.on('close', forget)
    })
  }

  /** Listens on `port`, or with 0 on a free one. */
  static async open(port: number, target: number, classify: Classifier): Promise<Relay> {
    const relay = new Relay(target, classify)
    await once(relay.#server.listen(port, LOOPBACK), 'listening')
    return relay
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** Delivers what is no longer blocked. */
  release(): void {
    for (const flow of this.#flows.values()) flow.advance()
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#flows.keys()) socket.destroy()
  }
}
