import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'

const HOST = '127.0.0.1'

/** A TCP proxy in front of a server. It keeps its port while the server restarts, and can be cut or made to hang. */
export class Link {
  readonly #server = createServer({ noDelay: true }, socket => this.#accept(socket))
  readonly #sockets = new Set<Socket>()
  #target: number | undefined
  #hangs = false

  async listen(): Promise<void> {
    await once(this.#server.listen(0, HOST), 'listening')
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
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

  dropConnections(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Like SIGSTOP and SIGCONT: connections are accepted, and their bytes arrive afterwards. */
  hang(hangs: boolean): void {
    this.#hangs = hangs
    for (const socket of this.#sockets) socket[hangs ? 'pause' : 'resume']()
  }

  close(): void {
    this.cut()
    this.#server.close()
  }

  #accept(client: Socket): void {
    if (this.#target === undefined) return void client.destroy()
    const server = connect({ host: HOST, port: this.#target, noDelay: true })
    this.#forward(client, server)
    this.#forward(server, client)
  }

  #forward(from: Socket, to: Socket): void {
    this.#sockets.add(from)
    from.on('data', bytes => to.write(bytes))
    from.on('error', () => to.destroy())
    from.on('close', () => {
      this.#sockets.delete(from)
      to.end()
    })
    if (this.#hangs) from.pause()
  }
}
