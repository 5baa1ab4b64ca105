import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'

/** Shorter chunks are heartbeats and handshakes. */
const MIN_RECORD_BYTES = 200

/** Stands in front of a node's replication port. */
export class TearingProxy extends TcpProxy {
  /** While it is set, each link to a slave breaks after this fraction of the next records. */
  tearAt: number | undefined

  protected override intercept({ server, down }: Connection): void {
    down.onBytes = bytes => {
      if (this.tearAt === undefined || bytes.length < MIN_RECORD_BYTES) return down.pass(bytes)
      down.pass(bytes.subarray(0, Math.floor(bytes.length * this.tearAt)))
      server.destroy()
    }
  }
}
