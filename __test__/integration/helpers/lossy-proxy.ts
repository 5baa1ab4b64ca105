import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'

/** Stands in front of a broker, and breaks the connection that carries a chosen text. */
export class LossyProxy extends TcpProxy {
  /** The requests that {@link holdRequest} has kept back. */
  readonly held: Buffer[] = []
  /** How many connections it has broken. */
  broken = 0
  #fault: { text: string; holds: boolean; meanwhile?: () => Promise<void> } | undefined

  /** The next request with this text is served, but its connection ends instead of the response, after `meanwhile`. */
  loseResponse(text: string, meanwhile = async (): Promise<void> => undefined): void {
    this.#fault = { text, holds: false, meanwhile }
  }

  /** The next request with this text does not arrive, and its connection ends. */
  holdRequest(text: string): void {
    this.#fault = { text, holds: true }
  }

  protected override intercept(connection: Connection): void {
    const { up, down } = connection
    let meanwhile: (() => Promise<void>) | undefined
    up.onBytes = bytes => {
      const fault = this.#fault
      if (fault === undefined || !bytes.includes(fault.text)) return up.pass(bytes)
      this.#fault = undefined
      this.broken++
      meanwhile = fault.meanwhile
      if (!fault.holds) return up.pass(bytes)
      this.held.push(bytes)
      connection.drop()
    }
    down.onBytes = bytes => {
      if (down.isHeld()) return
      if (meanwhile === undefined || !bytes.includes('queueOffset')) return down.pass(bytes)
      // The client must not learn of a server that stops meanwhile.
      down.isHeld = () => true
      void meanwhile().then(() => connection.drop())
    }
  }
}
