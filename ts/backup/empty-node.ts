/**
 * How a node without data says so before its server runs. It listens on its name server's port, and sends one line to
 * whoever connects. A server sends nothing until it is asked, so the two cannot be confused.
 */
import { once } from 'node:events'
import { type Server, connect, createServer } from 'node:net'

const LINE = 'rocketmq-native: this node has no data\n'
const ANSWER_MS = 1_000

/** The announcement of this node. Disposing frees the port for the server. */
export class EmptyNodeListener implements AsyncDisposable {
  readonly #server: Server = createServer(socket => {
    // Clients of the cluster may connect too, and hang up in any way.
    socket.on('error', () => socket.destroy())
    socket.end(LINE, () => socket.destroy())
  })

  /** @param address this node's `host:port` */
  constructor(private readonly address: string) {}

  /** Listens, unless it does so already. @throws Error if the host is not this machine yet, or the port is taken */
  async announce(): Promise<void> {
    if (this.#server.listening) return
    await once(this.#server.listen(endpointOf(this.address)), 'listening')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#server.listening) await once(this.#server.close(), 'close')
  }
}

/** Whether the node at `host:port` says that it has no data. Any failure means that it has not. */
export function isEmptyNode(address: string): Promise<boolean> {
  return new Promise(resolve => {
    let received = ''
    const socket = connect({ ...endpointOf(address), signal: AbortSignal.timeout(ANSWER_MS) })
    socket.setEncoding('utf8').on('data', (text: string) => {
      received += text
      if (received.length >= LINE.length) socket.destroy()
    })
    socket.on('error', () => resolve(false)).on('close', () => resolve(received === LINE))
  })
}

function endpointOf(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(':')
  return { host: address.slice(0, colon).replace(/^\[(.*)\]$/, '$1'), port: Number(address.slice(colon + 1)) }
}
