import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { groupDirectory } from '../native.js'
import type { ServerOptions } from '../server/options.js'
import { type Server, startServer } from '../server/server.js'
import { PORT_BLOCK, type PortReservation, reservePorts } from './ports.js'
import { RunningTime } from './running-time.js'
import { type Blockage, type Classifier, LOOPBACK, Relay } from './relay.js'

/** A slave's handshake ends with its id. With authentication, a greeting precedes it. */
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
  readonly runningTime = new RunningTime()
  readonly #relays: Relay[] = []
  readonly #reservations: PortReservation[] = []
  #isCut: (from: number, to: number) => boolean = () => false

  static async open(size: number, directory: string, groups = 1): Promise<Network> {
    const network = new Network()
    try {
      await network.#plan(size, groups, directory)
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

  /** Starts a node in this process, with its timeouts tied to the {@link runningTime}. */
  async startNode(options: ServerOptions): Promise<Server> {
    const server = await startServer(options)
    this.runningTime.add(server)
    return server
  }

  /** Sets the rule that decides which links between nodes, by index, are cut. */
  cut(isCut: (from: number, to: number) => boolean): void {
    this.#isCut = isCut
    for (const relay of this.#relays) relay.release()
  }

  close(): void {
    this.runningTime.stop()
    for (const server of [...this.#relays, ...this.#reservations]) server.close()
  }

  /**
   * A node has one block of ports for each replica group, in a row. A block has its lock, then the name server (+1, only in the first), the
   * VIP channel (+2), the broker (+4), replication (+5), gRPC (+6) and the relay for replication (+7).
   */
  async #plan(size: number, groups: number, directory: string): Promise<void> {
    while (this.#reservations.length < size) this.#reservations.push(await reservePorts(groups))
    const blocks = this.#reservations.map(({ first }) => first)
    for (const [self, block] of blocks.entries()) {
      const peers: string[] = []
      for (const [other, theirs] of blocks.entries()) {
        peers.push(
          `${LOOPBACK}:${other === self ? block + 1 : await this.#relay(0, theirs + 1, () => this.#between(self, other))}`
        )
      }
      for (let group = 0; group < groups; group++) {
        const first = block + group * PORT_BLOCK
        await this.#relay(first + 7, first + 5, handshake => this.#between(this.#senderOf(handshake, group), self))
      }
      this.nodes.push({
        dataDir: join(directory, `node-${self}`),
        nameServerPort: block + 1,
        port: block + 4,
        grpcPort: block + 6,
        peers,
        config: { haAdvertisedPort: block + 7 }
      })
    }
  }

  #between(client: number, server: number): Blockage {
    return () => [this.#isCut(client, server), this.#isCut(server, client)]
  }

  /** The index of the node that has sent this handshake; -1 if that is unknown, as on an encrypted link. */
  #senderOf(handshake: Buffer, group: number): number {
    if (handshake.length < HANDSHAKE_BYTES) return -1
    const suffix = `#${handshake.readBigInt64BE(handshake.length - 8)}`
    return this.nodes
      .map(({ dataDir }) => join(groupDirectory(dataDir, group), 'brokerIdentity'))
      .findIndex(file => existsSync(file) && readFileSync(file, 'utf8').trim().endsWith(suffix))
  }

  async #relay(port: number, target: number, classify: Classifier): Promise<number> {
    const relay = await Relay.open(port, target, classify)
    this.#relays.push(relay)
    return relay.port
  }
}
