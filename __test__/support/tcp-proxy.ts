/** What stands between a client and a server when a test watches or disturbs their connections. */
import { once } from 'node:events'
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net'
import { type TlsOptions, createServer as createTlsServer } from 'node:tls'

const HOST = '127.0.0.1'

/** One direction of a connection. */
export class Flow {
  /** Gets each chunk that arrives. A replacement can drop, change or delay what it gives to {@link pass}. */
  onBytes = (bytes: Buffer): void => this.pass(bytes)
  /** While it is true, the bytes and the close are held back, until {@link release}. */
  isHeld = (): boolean => false
  readonly #held: Buffer[] = []

  constructor(
    private readonly from: Socket,
    private readonly to: Socket
  ) {
    // An error is followed by a close, which is passed on.
    from.on('error', () => undefined).on('close', () => this.release())
    from.on('data', (bytes: Buffer) => this.onBytes(bytes))
    to.on('drain', () => from.resume()).on('close', () => from.resume())
  }

  pass(bytes: Buffer): void {
    this.#held.push(bytes)
    this.release()
  }

  /** Delivers what has been passed, unless it is still held. */
  release(): void {
    if (this.isHeld()) return
    for (const bytes of this.#held.splice(0)) this.to.write(bytes)
    if (this.from.destroyed) this.to.destroySoon()
    else if (this.to.writableNeedDrain) this.from.pause()
  }
}

/** A client's connection to the proxy, and the proxy's own to the server. */
export class Connection {
  /** From the client to the server. */
  readonly up: Flow
  /** From the server to the client. */
  readonly down: Flow

  constructor(
    readonly client: Socket,
    readonly server: Socket
  ) {
    this.up = new Flow(client, server)
    this.down = new Flow(server, client)
  }

  /** Ends both sides at once. What is held is lost. */
  drop(): void {
    this.client.destroy()
    this.server.destroy()
  }
}

/** Passes every byte on. A subclass chooses the server in {@link dial}, and interferes in {@link intercept}. */
export class TcpProxy implements Disposable {
  /** The port of this machine that new connections lead to. While it is 0, they are refused. */
  target = 0
  readonly connections = new Set<Connection>()
  readonly #listener: Server

  /** With `tls` it ends the TLS of its clients. */
  constructor(tls?: TlsOptions) {
    const accept = (client: Socket): void => this.#accept(client)
    this.#listener = tls === undefined ? createServer({ noDelay: true }, accept) : createTlsServer(tls, accept)
  }

  /** `at` is a port of this machine, by default a free one, or the path of a Unix socket. */
  async listen(at: number | string = 0): Promise<this> {
    await once(this.#listener.listen(typeof at === 'string' ? { path: at } : { host: HOST, port: at }), 'listening')
    return this
  }

  get port(): number {
    return (this.#listener.address() as AddressInfo).port
  }

  get address(): string {
    return `${HOST}:${this.port}`
  }

  dropConnections(): void {
    for (const connection of this.connections) connection.drop()
  }

  [Symbol.dispose](): void {
    this.#listener.close()
    this.dropConnections()
  }

  /** Connects to the server for a new client. `undefined` refuses the client. */
  protected dial(): Socket | undefined {
    return this.target === 0 ? undefined : connect({ host: HOST, port: this.target, noDelay: true })
  }

  /** Sets the hooks of a new connection, before any byte passes. */
  protected intercept(_connection: Connection): void {}

  #accept(client: Socket): void {
    const server = this.dial()
    if (server === undefined) return void client.destroy()
    const connection = new Connection(client, server)
    this.connections.add(connection)
    for (const socket of [client, server]) {
      socket.on('close', () => {
        if (client.destroyed && server.destroyed) this.connections.delete(connection)
      })
    }
    this.intercept(connection)
  }
}
