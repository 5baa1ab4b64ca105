/** gRPC calls on one HTTP/2 connection to a proxy. */
import type { ClientHttp2Session, ClientHttp2Stream, IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2'
import { connect, constants } from 'node:http2'
import type { Socket } from 'node:net'
import { ConnectionError, ProtocolError, TimeoutError, toError } from '../../errors.js'
import { timers } from '../../timers.js'
import type { Field } from './protobuf.js'
import { Decoded, encode } from './protobuf.js'
import type { Method } from './status.js'
import { errorOfCall } from './status.js'

/** The limit of a call's whole response. A broker sends the proxy at most 16 MiB for one pop. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024
/** The default window of HTTP/2 would allow only 64 KiB in each round trip. */
const WINDOW_BYTES = 16 * 1024 * 1024
/** Each gRPC message follows a flag for compression and its length. */
const PREFIX_BYTES = 5
/** Stream ids end at 2^31 (RFC 9113, 5.1.1). Node.js then fails each call, but leaves the connection open. */
const LAST_STREAM_ID = 2 ** 31 - 2 ** 20
/** The proxy fails a receive that has no deadline. It is generous, because it would also cut off a slow response. */
export const DEADLINE_MS = 120_000

export interface CallOptions {
  readonly headers: OutgoingHttpHeaders
  /** Called for each message of the response. What it throws fails the call. */
  readonly onMessage: (message: Decoded) => void
}

export interface Call {
  write(message: readonly Field[]): void
  end(): void
  cancel(): void
  /** Resolves when the proxy has ended the call without an error. */
  readonly ended: Promise<void>
}

export class Connection {
  readonly #address: string
  readonly #session: ClientHttp2Session
  /** How far the connection has come: `open` once the peer has spoken HTTP/2. */
  #stage: 'connecting' | 'connected' | 'open' = 'connecting'
  readonly #socket: Socket
  #lastDataMs = timers.now()
  /** For how long messages have been arriving in parts, in all. Other responses may have waited behind them. */
  #busyMs = 0
  #failure: Error | undefined
  #openCalls = 0
  /** Set once it takes no further calls, and closes after those in flight. */
  #isRetired = false

  /** @param socket a socket to that address that is still connecting */
  constructor(address: string, socket: Socket) {
    this.#address = address
    this.#socket = socket
    this.#session = connect(`http://${address}`, {
      createConnection: () => socket,
      settings: { enablePush: false, initialWindowSize: WINDOW_BYTES },
      // In megabytes. Above it, Node.js would refuse responses that the limit here accepts.
      maxSessionMemory: (2 * MAX_RESPONSE_BYTES) / 1_000_000
    })
    this.#session.on('error', (error: Error) => (this.#failure ??= this.#lost(error.message, error)))
    this.#session.once('remoteSettings', () => (this.#stage = 'open'))
    this.#session.once('connect', () => {
      this.#stage = 'connected'
      if (!this.#session.destroyed) this.#session.setLocalWindowSize(WINDOW_BYTES)
    })
  }

  /**
   * False once the connection has failed or has nearly used up its stream ids, or the proxy has announced that it
   * stops.
   */
  get isUsable(): boolean {
    return !this.#isRetired && !this.#session.closed && !this.#session.destroyed
  }

  /** Whether the peer has accepted the connection, and has not spoken HTTP/2 on it. */
  get isMute(): boolean {
    return this.#stage === 'connected'
  }

  /** @throws ConnectionError if the connection is not usable */
  call(method: Method, { headers, onMessage }: CallOptions): Call {
    const stream = this.#request(method, headers)
    this.#track(stream)
    const ended = new Promise<void>((resolve, reject) => {
      const reader = new MessageReader(this.#address, onMessage)
      let metadata: IncomingHttpHeaders = {}
      let cause: Error | undefined
      // A call that fails at once has its status in the headers, and no trailers.
      stream.on('response', received => {
        metadata = received
        if (received['content-type']?.startsWith('application/grpc') === true) return
        // A balancer responds like this while it has no proxy to pass the call to.
        reject(this.#lost(`the response to ${method} has the HTTP status ${received[':status']}, and is not gRPC`))
        stream.close(constants.NGHTTP2_CANCEL)
      })
      stream.on('trailers', received => (metadata = received))
      stream.on('error', (error: Error) => (cause = error))
      stream.on('data', (chunk: Buffer) => {
        const nowMs = timers.now()
        if (reader.isWithinMessage) this.#busyMs += nowMs - this.#lastDataMs
        this.#lastDataMs = nowMs
        try {
          reader.add(chunk)
        } catch (error) {
          reject(toError(error))
          stream.close(constants.NGHTTP2_CANCEL)
        }
      })
      // A stream on which this side still writes would stay half open.
      stream.on('end', () => stream.end())
      stream.on('close', () => {
        const error = this.#errorOf(method, metadata, cause)
        if (error === undefined) resolve()
        else reject(error)
      })
    })
    return {
      write: message => void stream.write(framed(message)),
      end: () => void stream.end(),
      cancel: () => stream.close(constants.NGHTTP2_CANCEL),
      ended
    }
  }

  /**
   * Waits for the response of a call. The time runs only while no large message is arriving, which may delay it on a
   * slow link. A timeout cancels the call, and closes the connection if nothing at all has arrived meanwhile.
   */
  within<T>(timeoutMs: number, call: Call, response: Promise<T>): Promise<T> {
    const startMs = timers.now()
    const busyBeforeMs = this.#busyMs
    const address = this.#address
    let timer: NodeJS.Timeout | undefined
    const timedOut = new Promise<never>((_, reject) => {
      const check = (): void => {
        if (timer === undefined) return
        const endMs = startMs + timeoutMs + Math.min(this.#busyMs - busyBeforeMs, DEADLINE_MS)
        if (endMs > timers.now()) return wait(endMs - timers.now())
        const error = new TimeoutError(`the proxy ${address} did not respond within ${timeoutMs} ms`, timeoutMs, {
          address
        })
        reject(error)
        if (this.#lastDataMs <= startMs) this.close(error)
        else call.cancel()
      }
      // After a busy event loop, timers fire before the sockets are read.
      const wait = (ms: number): void => void (timer = timers.setTimeout(() => timers.setImmediate(check), ms))
      wait(timeoutMs)
    })
    return Promise.race([response, timedOut]).finally(() => {
      timers.clearTimeout(timer)
      timer = undefined
    })
  }

  /** Cancels the calls in flight, which fail with this error. */
  close(reason: Error): void {
    this.#failure ??= reason
    this.#session.destroy()
    // After the proxy has announced that it stops, the session would wait for the peer to close the socket.
    this.#socket.destroy()
  }

  #track(stream: ClientHttp2Stream): void {
    this.#openCalls++
    // A stream has no id until the socket has connected.
    if ((stream.id ?? 0) >= LAST_STREAM_ID) this.#isRetired = true
    stream.once('close', () => {
      if (--this.#openCalls === 0 && this.#isRetired) this.#session.close()
    })
  }

  #request(method: Method, headers: OutgoingHttpHeaders): ClientHttp2Stream {
    try {
      return this.#session.request({
        ':method': 'POST',
        ':path': `/apache.rocketmq.v2.MessagingService/${method}`,
        'content-type': 'application/grpc',
        te: 'trailers',
        ...headers
      })
    } catch (error) {
      throw this.#failure ?? this.#lost(toError(error).message, error)
    }
  }

  #errorOf(method: Method, metadata: IncomingHttpHeaders, cause: Error | undefined): Error | undefined {
    const { 'grpc-status': status, 'grpc-message': text = '' } = metadata
    if (status === '0') return undefined
    if (status !== undefined) return errorOfCall(this.#address, method, Number(status), percentDecoded(String(text)))
    return this.#failure ?? this.#lost(cause?.message ?? `it closed during ${method}`, cause)
  }

  #lost(why: string, cause?: unknown): Error {
    const address = this.#address
    const outage = this.#stage === 'connecting'
    return new ConnectionError(`the gRPC connection to the proxy ${address} failed: ${why}`, address, { cause, outage })
  }
}

/** Cuts the bytes of a response into its messages. */
class MessageReader {
  readonly #address: string
  readonly #onMessage: CallOptions['onMessage']
  #chunks: Buffer[] = []
  #length = 0
  /** The chunks are joined only once they have so many bytes, so that a large message is copied once. */
  #awaited = PREFIX_BYTES
  #total = 0

  constructor(address: string, onMessage: CallOptions['onMessage']) {
    this.#address = address
    this.#onMessage = onMessage
  }

  get isWithinMessage(): boolean {
    return this.#length > 0
  }

  /** @throws ProtocolError */
  add(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#length += chunk.length
    if (this.#length < this.#awaited) return
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks)
    while ((this.#awaited = this.#sizeOfNext(rest)) <= rest.length) {
      this.#total += this.#awaited
      this.#onMessage(new Decoded(rest.subarray(PREFIX_BYTES, this.#awaited)))
      rest = rest.subarray(this.#awaited)
    }
    this.#chunks = rest.length === 0 ? [] : [rest]
    this.#length = rest.length
  }

  #sizeOfNext(bytes: Buffer): number {
    if (bytes.length < PREFIX_BYTES) return PREFIX_BYTES
    if (bytes[0] !== 0) throw new ProtocolError(`the proxy ${this.#address} sent a compressed gRPC message unasked`)
    const size = PREFIX_BYTES + bytes.readUInt32BE(1)
    if (this.#total + size <= MAX_RESPONSE_BYTES) return size
    throw new ProtocolError(`a gRPC response of the proxy ${this.#address} has more than ${MAX_RESPONSE_BYTES} bytes`)
  }
}

function framed(message: readonly Field[]): Buffer {
  const bytes = encode(message)
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + bytes.length)
  frame[0] = 0
  frame.writeUInt32BE(bytes.length, 1)
  frame.set(bytes, PREFIX_BYTES)
  return frame
}

/** `decodeURIComponent()` would throw for a text that the proxy has cut off within a character. */
function percentDecoded(text: string): string {
  const bytes = text.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return Buffer.from(bytes, 'latin1').toString()
}
