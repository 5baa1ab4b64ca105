import { createHmac } from 'node:crypto'
import { type Socket, connect } from 'node:net'
import { type NativeFrame, encodeFrame } from '../../../ts/native.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { onFrames } from '../frames.js'

type Fields = Record<string, string>

interface Options {
  accessKey?: string
  secretKey?: string
  localAddress?: string
}

/** One connection of a client of Apache's that never refreshes its route, and never retries. */
export class StaleClient implements Disposable {
  readonly socket: Socket
  readonly #open = new Map<number, { resolve(response: NativeFrame): void; reject(error: Error): void }>()
  #opaque = 0

  constructor(
    address: string,
    private readonly options: Options = {}
  ) {
    const [host, port] = address.split(':') as [string, string]
    const { localAddress } = options
    this.socket = connect({ host, port: Number(port), noDelay: true, ...(localAddress && { localAddress }) })
    onFrames(this.socket, frame => {
      if ((frame.flag & 1) === 0) return
      this.#open.get(frame.opaque)?.resolve(frame)
      this.#open.delete(frame.opaque)
    })
    // An error is followed by the close.
    this.socket.on('error', () => undefined)
    this.socket.on('close', () => this.#open.forEach(({ reject }) => reject(new Error(`${address} has closed`))))
  }

  request(code: number, fields: Fields = {}, body: string | Uint8Array = ''): Promise<NativeFrame> {
    if (this.socket.destroyed) return Promise.reject(new Error('the connection has closed'))
    return new Promise((resolve, reject) => this.#open.set(this.#write(code, fields, body, 0), { resolve, reject }))
  }

  oneway(code: number, fields: Fields, body = ''): void {
    this.#write(code, fields, body, 2)
  }

  send(topic: string, body: string | Uint8Array, fields: Fields = {}): Promise<NativeFrame> {
    return this.request(RequestCode.SEND_MESSAGE_V2, { ...sendFields(topic), ...fields }, body)
  }

  [Symbol.dispose](): void {
    this.socket.destroy()
  }

  #write(code: number, fields: Fields, content: string | Uint8Array, flag: number): number {
    const [opaque, body, { accessKey, secretKey = '' }] = [++this.#opaque, Buffer.from(content), this.options]
    const extFields = { ...fields }
    if (accessKey !== undefined) {
      extFields['AccessKey'] = accessKey
      const values = Object.keys(extFields)
        .sort()
        .map(name => extFields[name])
      extFields['Signature'] = createHmac('sha1', secretKey).update(values.join('')).update(body).digest('base64')
    }
    this.socket.write(
      encodeFrame({ serializeType: 'JSON', code, language: 0, version: 493, opaque, flag, extFields, body })
    )
    return opaque
  }
}

/** The header of a send to queue 0. */
export function sendFields(topic: string): Fields {
  return { a: 'stale', b: topic, c: 'TBW102', d: '4', e: '0', f: '0', g: String(Date.now()), h: '0' }
}
