import { once } from 'node:events'
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net'

const HOST = '127.0.0.1'
const HEARTBEAT = /"clientID":"[^"@]*@([^"@]+)/

/** Names the two ends of a link's connections, so that the network between them can be cut. */
export interface Wiring {
  readonly server: string
  /** It is asked again as long as it returns `undefined`. */
  clientOf(firstBytes: Buffer): string | undefined
  isCut(from: string, to: string): boolean
}

/** One direction of a connection. While it is blocked, its bytes and its close are held back. */
class Flow {
  readonly #held: Buffer[] = []

  constructor(
    readonly from: Socket,
    private readonly to: Socket,
    private readonly isBlocked: () => boolean
  ) {
    // An error is followed by a close.
    from.on('error', () => undefined).on('close', () => this.release())
    from.on('data', (bytes: Buffer) => {
      this.#held.push(bytes)
      this.release()
    })
  }

  release(): void {
    if (this.isBlocked()) return
    for (const bytes of this.#held.splice(0)) this.to.write(bytes)
    if (this.from.destroyed) this.to.destroySoon()
  }
}

interface Connection {
  readonly flows: readonly Flow[]
  client(): string | undefined
}

/** A TCP proxy in front of a server. It keeps its port while the server restarts, and can be cut or made to hang. */
export class Link {
  /** The last one serves. The others keep their ports, so that no other run gets them. */
  readonly #servers: Server[] = []
  readonly #connections = new Set<Connection>()
  #target: number | undefined
  #hangs = false
  /** Set while the responses to sends are held: the connections that have one, and who waits for the first. */
  #heldSends: { readonly sockets: Set<Socket>; readonly onHeld: () => void } | undefined
  #stalledClient: string | undefined

  constructor(private readonly wiring?: Wiring) {}

  async listen(): Promise<void> {
    const server: Server = createServer({ noDelay: true }, socket =>
      server === this.#servers.at(-1) ? this.#accept(socket) : socket.destroy()
    )
    await once(server.listen(0, HOST), 'listening')
    this.#servers.push(server)
  }

  /** Gives it a new address. */
  async move(): Promise<void> {
    await this.listen()
    this.dropConnections()
  }

  get port(): number {
    return (this.#servers.at(-1)!.address() as AddressInfo).port
  }

  get address(): string {
    return `${HOST}:${this.port}`
  }

  forwardTo(port: number): void {
    this.#target = port
  }

  /** Refuses new connections until {@link forwardTo}: another process may get the port of a server that stops. */
  refuse(): void {
    this.#target = undefined
  }

  cut(): void {
    this.refuse()
    this.dropConnections()
  }

  /** All of them, or those that have this `end`. */
  dropConnections(end?: string): void {
    for (const { flows, client } of this.#connections) {
      if (end === undefined || end === this.wiring?.server || end === client()) {
        for (const { from } of flows) from.destroy()
      }
    }
  }

  /** Like SIGSTOP and SIGCONT: connections are accepted, and their bytes arrive afterwards. */
  hang(hangs: boolean): void {
    this.#hangs = hangs
    this.release()
  }

  /** Holds back a connection's responses from the next one to a send on. Resolves when one is held. */
  holdSendResponses(): Promise<void> {
    return new Promise(onHeld => (this.#heldSends = { sockets: new Set(), onHeld }))
  }

  passSendResponses(): void {
    this.#heldSends = undefined
    this.release()
  }

  /** Like {@link hang}, for the connections of one client, from their first heartbeat on. `undefined` ends it. */
  stall(instanceName: string | undefined): void {
    this.#stalledClient = instanceName
    this.release()
  }

  /** Delivers what is no longer blocked. */
  release(): void {
    for (const { flows } of this.#connections) for (const flow of flows) flow.release()
  }

  close(): void {
    this.cut()
    for (const server of this.#servers) server.close()
  }

  #accept(socket: Socket): void {
    if (this.#target === undefined) return void socket.destroy()
    const { wiring } = this
    const server = connect({ host: HOST, port: this.#target, noDelay: true })
    let firstBytes: Buffer | undefined
    let name: string | undefined
    socket.once('data', (bytes: Buffer) => (firstBytes = bytes))
    let instanceName: string | undefined
    socket.on('data', (bytes: Buffer) => (instanceName ??= HEARTBEAT.exec(bytes.toString('latin1'))?.[1]))
    const isStalled = (): boolean => instanceName !== undefined && instanceName === this.#stalledClient
    const client = (): string | undefined => (name ??= firstBytes && wiring?.clientOf(firstBytes))
    const isBlocked = (from?: string, to?: string): boolean =>
      this.#hangs || isStalled() || (from !== undefined && to !== undefined && wiring!.isCut(from, to))
    server.on('data', (bytes: Buffer) => {
      if (!bytes.includes('MSG_REGION') || !bytes.includes('queueOffset')) return
      this.#heldSends?.sockets.add(socket)
      this.#heldSends?.onHeld()
    })
    const flows = [
      new Flow(socket, server, () => isBlocked(client(), wiring?.server)),
      new Flow(server, socket, () => this.#heldSends?.sockets.has(socket) || isBlocked(wiring?.server, client()))
    ]
    const connection = { flows, client }
    this.#connections.add(connection)
    for (const { from } of flows) {
      from.on('close', () => socket.destroyed && server.destroyed && this.#connections.delete(connection))
    }
  }
}
