/** What may stand between a client with TLS and its broker. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net'
import { type TLSSocket, connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { type NativeFrame, decodeFrame, encodeFrame } from '../../../ts/native.js'
import { tlsFixture } from '../../support/tls.js'

const pem = (name: string): Buffer => readFileSync(tlsFixture(name))

/** The `tls-exporter` value of RFC 9266, as OpenSSL derives it. */
export function bindingOf(socket: TLSSocket): Buffer {
  return socket.exportKeyingMaterial(32, 'EXPORTER-Channel-Binding', Buffer.alloc(0))
}

/** Connects to a local server that has the certificate of the fixtures. */
export function connectWithTls(port: number, maxVersion: 'TLSv1.2' | 'TLSv1.3' = 'TLSv1.3'): TLSSocket {
  return connectTls({ host: '127.0.0.1', port, ca: pem('ca.pem'), maxVersion })
}

export function onFrames(socket: Socket, listener: (frame: NativeFrame, bytes: Buffer) => void): void {
  let buffer = Buffer.alloc(0)
  socket.on('data', (chunk: Buffer) => {
    buffer = Buffer.concat([buffer, chunk])
    while (buffer.length >= 4 && buffer.length >= buffer.readInt32BE(0) + 4) {
      const bytes = buffer.subarray(0, buffer.readInt32BE(0) + 4)
      buffer = buffer.subarray(bytes.length)
      listener(decodeFrame(bytes), bytes)
    }
  })
}

/** Passes bytes on, or ends TLS and opens a session of its own to the broker. */
export class TlsBalancer implements Disposable {
  target = 0
  /** What clients have sent, if it passes bytes on. */
  bytes = 0
  /** What clients have sent, if it ends TLS. */
  readonly requests: NativeFrame[] = []
  /** Replaces the broker's binding by that of the client's session, so that the client believes that there is only one. */
  hidesItself = false
  readonly #sockets = new Set<Socket>()
  readonly #server: Server

  private constructor(endsTls: boolean) {
    this.#server = endsTls
      ? createTlsServer({ cert: pem('server.pem'), key: pem('server.key') }, client => this.#passFrames(client))
      : createServer({ noDelay: true }, client => this.#passBytes(client))
  }

  static async open({ endsTls }: { endsTls: boolean }): Promise<TlsBalancer> {
    const balancer = new TlsBalancer(endsTls)
    await once(balancer.#server.listen(0, '127.0.0.1'), 'listening')
    return balancer
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  dropConnections(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#sockets.clear()
  }

  [Symbol.dispose](): void {
    this.#server.close()
    this.dropConnections()
  }

  #passBytes(client: Socket): void {
    const broker = connect({ host: '127.0.0.1', port: this.target, noDelay: true })
    this.#closeTogether(client, broker)
    client.on('data', (bytes: Buffer) => (this.bytes += bytes.length))
    client.pipe(broker).pipe(client)
  }

  #passFrames(client: TLSSocket): void {
    const broker = connectWithTls(this.target)
    this.#closeTogether(client, broker)
    onFrames(client, (request, bytes) => {
      this.requests.push(request)
      broker.write(bytes)
    })
    onFrames(broker, (response, bytes) => {
      if (!this.hidesItself || response.extFields['channelBinding'] === undefined) return void client.write(bytes)
      const extFields = { ...response.extFields, channelBinding: bindingOf(client).toString('hex') }
      client.write(encodeFrame({ ...response, extFields }))
    })
  }

  #closeTogether(...sockets: Socket[]): void {
    for (const socket of sockets) {
      this.#sockets.add(socket)
      socket.on('error', () => undefined).on('close', () => sockets.forEach(each => each.destroy()))
    }
  }
}
