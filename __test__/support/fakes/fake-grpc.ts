/** A gRPC server that accepts every call, and whose receives the test scripts. */
import { once } from 'node:events'
import { type ServerHttp2Session, type ServerHttp2Stream, createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { Decoded, type Field, encode } from '../../../ts/consumer/grpc/protobuf.js'

export const OK: Field = [1, [[1, 20000]]]
const SETTINGS: Field = [
  2,
  [
    [3, [[1, 17]]],
    [6, [[7, 64]]]
  ]
]

export function framed(bytes: Buffer): Buffer {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(bytes.length, 1)
  return Buffer.concat([prefix, bytes])
}

/** The response of a receive, with a message for each body. */
export function delivery(bodies: readonly string[], handle = 'any handle'): Buffer {
  const messages = bodies.map((body, at) => {
    const system: Field[] = [
      [3, `id-${body}`],
      [12, `${handle} ${body}`],
      [14, at],
      [16, 1]
    ]
    const message: Field[] = [
      [3, system],
      [4, body]
    ]
    return framed(encode([[2, message]]))
  })
  return Buffer.concat([framed(encode([OK])), ...messages])
}

export interface Receive {
  readonly topic: string
  readonly batchSize: number
  respond(bytes: Buffer): void
  /** Sends the rest of the response only once its first bytes have left. */
  respondInParts(bytes: Buffer): void
}

export class FakeGrpc {
  /** The methods that were called, in order. */
  readonly calls: string[] = []
  /** The receipt handles that were acknowledged. */
  readonly acked: string[] = []
  /** Whether each change of an invisible time has handed its message back. */
  readonly suspends: boolean[] = []
  /** For so many further acknowledgements it responds as a balancer without a proxy behind it. */
  unavailableAcks = 0
  /** It replies to a client's settings only once this has resolved. */
  readsSettings: Promise<void> = Promise.resolve()
  /** By default a receive is held for good. */
  onReceive: (receive: Receive) => void = () => undefined
  readonly #server = createServer()
  readonly #sessions = new Set<ServerHttp2Session>()

  static async start(): Promise<FakeGrpc> {
    const fake = new FakeGrpc()
    fake.#server.on('session', session => fake.#sessions.add(session))
    fake.#server.on('stream', (stream, headers) =>
      fake.#serve(stream as ServerHttp2Stream, headers[':path']!.split('/').at(-1)!)
    )
    await once(fake.#server.listen(0, '127.0.0.1'), 'listening')
    return fake
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const session of this.#sessions) session.destroy()
    await new Promise(resolve => this.#server.close(resolve))
  }

  #serve(stream: ServerHttp2Stream, method: string): void {
    this.calls.push(method)
    stream.on('error', () => undefined)
    if (method === 'AckMessage' && this.unavailableAcks-- > 0) {
      stream.respond({ ':status': 503, 'content-type': 'text/plain' })
      return void stream.end('no healthy upstream')
    }
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
    stream.on('data', (chunk: Buffer) => {
      const request = new Decoded(chunk.subarray(5))
      if (method === 'Telemetry')
        return void this.readsSettings.then(() => stream.write(framed(encode([OK, SETTINGS]))))
      if (method === 'ReceiveMessage') {
        const topic = request.message(2).message(1).text(2)
        const respond = (bytes: Buffer): void => void stream.end(bytes)
        const respondInParts = (bytes: Buffer): void =>
          void stream.write(bytes.subarray(0, 3), () => respond(bytes.subarray(3)))
        return this.onReceive({ topic, batchSize: request.number(4), respond, respondInParts })
      }
      if (method === 'AckMessage') this.acked.push(...request.all(3).map(entry => new Decoded(entry).text(2)))
      if (method === 'ChangeInvisibleDuration') this.suspends.push(request.number(7) === 1)
      stream.end(framed(encode([OK, [2, 'a new handle']])))
    })
  }
}
