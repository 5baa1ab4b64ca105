/** What stands between a client and a server when a test watches or disturbs their connections. */
import { once } from 'node:events'
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net'
import { type TlsOptions, createServer as createTlsServer } from 'node:tls'
import { NetworkLink, type Sender, type Wire } from './network-link.js'

const HOST = '127.0.0.1'
/** What a sender gets into a network that has stopped delivering. */
const SILENT_BUFFER_BYTES = 64 * 1024

/** One direction of a connection. */
export class Flow implements Sender {
  /** Gets each chunk that arrives. A replacement can drop, change or delay what it gives to {@link pass}. */
  onBytes = (bytes: Buffer): void => this.pass(bytes)
  /** While it is true, the bytes and the close are held back, until {@link release}. */
  isHeld = (): boolean => false
  /** Like {@link isHeld}, and the sender is soon blocked. */
  isSilent = false
  queuedBytes = 0
  /** Queued, on the wire or held. */
  undeliveredBytes = 0
  readonly #queued: Buffer[] = []
  readonly #arrived: Buffer[] = []

  constructor(
    private readonly from: Socket,
    private readonly to: Socket,
    private readonly wire: Wire
  ) {
    // An error is followed by a close, which is passed on.
    from.on('error', () => undefined).on('close', () => this.release())
    from.on('data', (bytes: Buffer) => this.onBytes(bytes))
    to.on('drain', () => this.#applyBackpressure()).on('close', () => this.#discardQueue())
  }

  pass(bytes: Buffer): void {
    if (this.to.destroyed) return
    this.wire.send(this, () => {
      this.#queued.push(bytes)
      this.queuedBytes += bytes.length
      this.undeliveredBytes += bytes.length
    })
    this.#applyBackpressure()
  }

  /** Delivers what has crossed the link, unless it is still held. */
  release(): void {
    if (this.isSilent || this.isHeld()) return
    for (const bytes of this.#arrived.splice(0)) {
      this.undeliveredBytes -= bytes.length
      this.to.write(bytes)
    }
    if (this.from.destroyed && this.undeliveredBytes === 0) this.to.destroySoon()
    this.#applyBackpressure()
  }

  takePacket(maxBytes: number): Buffer {
    const chunk = this.#queued.shift()!
    if (chunk.length > maxBytes) this.#queued.unshift(chunk.subarray(maxBytes))
    const packet = chunk.subarray(0, maxBytes)
    this.queuedBytes -= packet.length
    this.#applyBackpressure()
    return packet
  }

  onArrival(packet: Buffer): void {
    this.#arrived.push(packet)
    this.release()
  }

  #discardQueue(): void {
    this.undeliveredBytes -= this.queuedBytes
    this.queuedBytes = 0
    this.#queued.length = 0
    this.#applyBackpressure()
  }

  #applyBackpressure(): void {
    const isFull = this.queuedBytes > this.wire.bufferBytes || this.to.writableNeedDrain
    const isBlocked = this.isSilent && this.undeliveredBytes > SILENT_BUFFER_BYTES
    if (isFull || isBlocked) this.from.pause()
    else this.from.resume()
  }
}

function reset(socket: Socket): void {
  // A socket cannot be reset before it is connected, or while it shuts down.
  if (socket.readyState === 'open') socket.resetAndDestroy()
  else socket.destroy()
}

/** A client's connection to the proxy, and the proxy's own to the server. */
export class Connection {
  /** From the client to the server. */
  readonly up: Flow
  /** From the server to the client. */
  readonly down: Flow

  constructor(
    readonly client: Socket,
    readonly server: Socket,
    link: NetworkLink
  ) {
    this.up = new Flow(client, server, link.up)
    this.down = new Flow(server, client, link.down)
  }

  /** Ends both sides at once. What is held is lost. */
  drop(): void {
    this.client.destroy()
    this.server.destroy()
  }

  /** Like {@link drop}, with a TCP reset, as a balancer does it. */
  reset(): void {
    reset(this.client)
    reset(this.server)
  }

  /** As when a NAT forgets the connection: nothing arrives any more, not even a close, and neither side is notified. */
  silence(): void {
    this.up.isSilent = this.down.isSilent = true
  }

  /** Resets only the client's side. What it has sent stays in the network until {@link deliverLate}. */
  strand(): void {
    this.silence()
    reset(this.client)
  }

  /** Ends {@link silence} or {@link strand}. The server gets the client's bytes even if the client has left. */
  deliverLate(): void {
    for (const flow of [this.up, this.down]) {
      flow.isSilent = false
      flow.release()
    }
  }
}

/** Passes every byte on. A subclass chooses the server in {@link dial}, and interferes in {@link intercept}. */
export class TcpProxy implements Disposable {
  /** The port of this machine that new connections lead to. While it is 0, they are refused. */
  target = 0
  /** What new connections go over. Several proxies can share one. */
  link = new NetworkLink()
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
    const connection = new Connection(client, server, this.link)
    this.connections.add(connection)
    for (const socket of [client, server]) {
      socket.on('close', () => {
        if (client.destroyed && server.destroyed) this.connections.delete(connection)
      })
    }
    this.intercept(connection)
  }
}
