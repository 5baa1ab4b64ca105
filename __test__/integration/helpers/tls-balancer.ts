/** What may stand between a client with TLS and its broker. */
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { type TLSSocket, connect as connectTls } from 'node:tls'
import { type NativeFrame, encodeFrame } from '../../../ts/native.js'
import { frameReader, onFrames } from '../../support/frames.js'
import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'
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

/** Passes bytes on, or ends TLS and opens a session of its own to the broker. */
export class TlsBalancer extends TcpProxy {
  /** What clients have sent, if it passes bytes on. */
  bytes = 0
  /** What clients have sent, if it ends TLS. */
  readonly requests: NativeFrame[] = []
  /** Replaces the broker's binding by that of the client's session, so that the client believes that there is only one. */
  hidesItself = false
  readonly #endsTls: boolean

  constructor({ endsTls }: { endsTls: boolean }) {
    super(endsTls ? { cert: pem('server.pem'), key: pem('server.key') } : undefined)
    this.#endsTls = endsTls
  }

  protected override dial(): Socket | undefined {
    return this.#endsTls ? connectWithTls(this.target) : super.dial()
  }

  protected override intercept({ client, down }: Connection): void {
    if (!this.#endsTls) {
      client.on('data', (bytes: Buffer) => (this.bytes += bytes.length))
      return
    }
    onFrames(client, request => this.requests.push(request))
    down.onBytes = frameReader((response, bytes) => {
      if (!this.hidesItself || response.extFields['channelBinding'] === undefined) return down.pass(bytes)
      const extFields = { ...response.extFields, channelBinding: bindingOf(client as TLSSocket).toString('hex') }
      down.pass(encodeFrame({ ...response, extFields }))
    })
  }
}
