import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { type Server, createServer } from 'node:net'
import { join } from 'node:path'
import { type Blockage, LOOPBACK, Relay } from './relay.js'

/** Below the ephemeral range, so that no outgoing connection takes the port of a stopped node. */
const PORT_RANGE = [12_000, 31_000] as const
/** A block has its reservation, then the name server (+1), the VIP channel (+2), the broker (+4), replication (+5) and gRPC (+6). */
const PORT_BLOCK = 8
/** A slave's handshake ends with its id. */
const HANDSHAKE_BYTES = 16

/** The options of `startServer()` for one node. */
export interface NodePlan {
  readonly dataDir: string
  readonly nameServerPort: number
  readonly port: number
  readonly grpcPort: number
  readonly peers: readonly string[]
  readonly config: { readonly haAdvertisedPort: number }
}

/** Nodes on one machine whose elections, registrations and replication pass through relays, so that links can be cut. */
export class Network {
  readonly nodes: NodePlan[] = []
  readonly #relays: Relay[] = []
  readonly #reservations: Server[] = []
  #isCut: (from: number, to: number) => boolean = () => false

  static async open(size: number, directory: string): Promise<Network> {
    const network = new Network()
    try {
      await network.#plan(size, directory)
    } catch (error) {
      network.close()
      throw error
    }
    return network
  }

  /** The `namesrvAddr` of clients, whose connections are not relayed. */
  get nameServerAddress(): string {
    return this.nodes.map(({ nameServerPort }) => `${LOOPBACK}:${nameServerPort}`).join(';')
  }

  /** Sets the rule that decides which links between nodes, by index, are cut. */
  cut(isCut: (from: number, to: number) => boolean): void {
    this.#isCut = isCut
    for (const relay of this.#relays) relay.release()
  }

  close(): void {
    for (const server of [...this.#relays, ...this.#reservations]) server.close()
  }

  async #plan(size: number, directory: string): Promise<void> {
    const blocks: number[] = []
    while (blocks.length < size) blocks.push(await this.#reserveBlock())
    for (const [self, block] of blocks.entries()) {
      const peers: string[] = []
      for (const [other, theirs] of blocks.entries()) {
        peers.push(
          `${LOOPBACK}:${other === self ? block + 1 : await this.#relay(theirs + 1, () => this.#between(self, other))}`
        )
      }
      const haAdvertisedPort = await this.#relay(block + 5, handshake => this.#between(this.#senderOf(handshake), self))
      this.nodes.push({
        dataDir: join(directory, `node-${self}`),
        nameServerPort: block + 1,
        port: block + 4,
        grpcPort: block + 6,
        peers,
        config: { haAdvertisedPort }
      })
    }
  }

  #between(client: number, server: number): Blockage {
    return () => [this.#isCut(client, server), this.#isCut(server, client)]
  }

  /** -1 if it is unknown, as on an encrypted link. */
  #senderOf(handshake: Buffer): number {
    if (handshake.length < HANDSHAKE_BYTES) return -1
    const suffix = `#${handshake.readBigInt64BE(HANDSHAKE_BYTES - 8)}`
    return this.nodes
      .map(({ dataDir }) => join(dataDir, 'brokerIdentity'))
      .findIndex(file => existsSync(file) && readFileSync(file, 'utf8').trim().endsWith(suffix))
  }

  async #relay(target: number, classify: (firstBytes: Buffer) => Blockage): Promise<number> {
    const relay = await Relay.open(target, classify)
    this.#relays.push(relay)
    return relay.port
  }

  /** Keeps listening on the first port of a free block, so that clusters in other processes choose another. */
  async #reserveBlock(): Promise<number> {
    for (;;) {
      const first = PORT_BLOCK * randomInt(PORT_RANGE[0] / PORT_BLOCK, PORT_RANGE[1] / PORT_BLOCK)
      const servers: Server[] = []
      try {
        for (let port = first; port < first + PORT_BLOCK; port++) {
          const server = createServer(socket => socket.destroy())
          await once(server.listen(port, LOOPBACK), 'listening')
          servers.push(server)
        }
        this.#reservations.push(servers.shift()!)
        return first
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
      } finally {
        for (const server of servers) server.close()
      }
    }
  }
}
