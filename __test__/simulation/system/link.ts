import { NetworkLink } from '../../support/network-link.js'
import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'

/** In a heartbeat, and in a request for locks, which comes first after a reconnect. */
const CLIENT_ID = /"clientI[Dd]":"[^"@]*@([^"@]+)/

/** Names the two ends of a link's connections, so that the network between them can be cut. */
export interface Wiring {
  readonly server: string
  /** It is asked again as long as it returns `undefined`. */
  clientOf(firstBytes: Buffer): string | undefined
  isCut(from: string, to: string): boolean
}

/** One address of a link. */
class Entrance extends TcpProxy {
  constructor(private readonly onConnection: (connection: Connection) => void) {
    super()
  }

  protected override intercept(connection: Connection): void {
    this.onConnection(connection)
  }
}

/** A TCP proxy in front of a server. It keeps its port while the server restarts, and can be cut or made to hang. */
export class Link {
  readonly network = new NetworkLink()
  /** Gets each new connection, and may wrap the link's own handlers of its bytes. */
  onConnection: ((connection: Connection) => void) | undefined
  /** When a client's connection last closed, which may have lost requests or responses. */
  closedAt = 0
  /** The last one serves. The others keep their ports, so that no other run gets them. */
  readonly #entrances: Entrance[] = []
  readonly #clientOf = new WeakMap<Connection, () => string | undefined>()
  /** Known from the first request on that names the client. */
  readonly #instanceNameOf = new WeakMap<Connection, () => string | undefined>()
  #hangs = false
  /** Set while the responses to sends are held: the connections that have one, and who waits for the first. */
  #heldSends: { readonly connections: Set<Connection>; readonly onHeld: () => void } | undefined
  #stalledClient: string | undefined

  constructor(private readonly wiring?: Wiring) {}

  async listen(): Promise<void> {
    const entrance = await new Entrance(connection => this.#intercept(connection)).listen()
    entrance.link = this.network
    const previous = this.#entrances.at(-1)
    if (previous !== undefined) {
      entrance.target = previous.target
      previous.target = 0
    }
    this.#entrances.push(entrance)
  }

  /** Gives it a new address. */
  async move(): Promise<void> {
    await this.listen()
    this.dropConnections()
  }

  get port(): number {
    return this.#entrances.at(-1)!.port
  }

  get address(): string {
    return this.#entrances.at(-1)!.address
  }

  forwardTo(port: number): void {
    this.#entrances.at(-1)!.target = port
  }

  /** Refuses new connections until {@link forwardTo}: another process may get the port of a server that stops. */
  refuse(): void {
    for (const entrance of this.#entrances) entrance.target = 0
  }

  cut(): void {
    this.refuse()
    this.dropConnections()
  }

  /** All of them, or those that have this `end`. */
  dropConnections(end?: string): void {
    for (const connection of this.connections()) {
      if (end === undefined || end === this.wiring?.server || end === this.#clientOf.get(connection)!())
        connection.drop()
    }
  }

  /** Like SIGSTOP and SIGCONT: connections are accepted, and their bytes arrive afterwards. */
  hang(hangs: boolean): void {
    this.#hangs = hangs
    this.release()
  }

  /** Holds back a connection's responses from the next one to a send on. Resolves when one is held. */
  holdSendResponses(): Promise<void> {
    return new Promise(onHeld => (this.#heldSends = { connections: new Set(), onHeld }))
  }

  passSendResponses(): void {
    this.#heldSends = undefined
    this.release()
  }

  /** Like {@link hang}, for the connections of one client, once they have named it. `undefined` ends it. */
  stall(instanceName: string | undefined): void {
    this.#stalledClient = instanceName
    this.release()
  }

  /** Delivers what is no longer blocked. */
  release(): void {
    for (const { up, down } of this.connections()) {
      up.release()
      down.release()
    }
  }

  close(): void {
    for (const entrance of this.#entrances) entrance[Symbol.dispose]()
  }

  /** Makes the network as fast as loopback again, and ends the connections that it has dropped silently. */
  repair(): void {
    this.network.shape({})
    for (const connection of this.connections()) if (connection.up.isSilent) connection.drop()
  }

  /** All of them, or those of one client. */
  connections(instanceName?: string): Connection[] {
    const all = this.#entrances.flatMap(({ connections }) => [...connections])
    return all.filter(each => instanceName === undefined || instanceName === this.#instanceNameOf.get(each)!())
  }

  #intercept(connection: Connection): void {
    const { wiring } = this
    const { up, down } = connection
    let firstBytes: Buffer | undefined
    let name: string | undefined
    let instanceName: string | undefined
    const client = (): string | undefined => (name ??= firstBytes && wiring?.clientOf(firstBytes))
    const isStalled = (): boolean => instanceName !== undefined && instanceName === this.#stalledClient
    const isBlocked = (from?: string, to?: string): boolean =>
      this.#hangs || isStalled() || (from !== undefined && to !== undefined && wiring!.isCut(from, to))
    connection.client.on('close', () => (this.closedAt = performance.now()))
    this.#clientOf.set(connection, client)
    this.#instanceNameOf.set(connection, () => instanceName)
    up.isHeld = () => isBlocked(client(), wiring?.server)
    down.isHeld = () => this.#heldSends?.connections.has(connection) || isBlocked(wiring?.server, client())
    up.onBytes = bytes => {
      firstBytes ??= bytes
      instanceName ??= CLIENT_ID.exec(bytes.toString('latin1'))?.[1]
      up.pass(bytes)
    }
    down.onBytes = bytes => {
      // The compact response to a shared frame has its offsets in the body, and a prefix for the ids.
      if (bytes.includes('MSG_REGION') && (bytes.includes('queueOffset') || bytes.includes('idPrefix'))) {
        this.#heldSends?.connections.add(connection)
        this.#heldSends?.onHeld()
      }
      down.pass(bytes)
    }
    this.onConnection?.(connection)
  }
}
