/** One port in front of our server that behaves as Apache's proxy: remoting without POP, and gRPC. */
import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import type { Server } from '../../../ts/index.js'
import { type NativeFrame, encodeFrame } from '../../../ts/native.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { onFrames } from '../frames.js'
import { FakeServer, reply } from './fake-server.js'

const ANSWERED = new Set<number>([
  RequestCode.HEART_BEAT,
  RequestCode.UNREGISTER_CLIENT,
  RequestCode.CHECK_CLIENT_CONFIG
])
/** Sends, pulls, offsets, members and locks. */
const FORWARDED = new Set([10, 11, 14, 15, 29, 30, 31, 36, 38, 41, 42, 310, 320])

const portOf = (address: string): number => Number(address.split(':')[1])

/** The request keeps its version, by which a broker decides whether to heed the limit of a retry. */
function forward(address: string, request: NativeFrame): Promise<NativeFrame> {
  return new Promise((resolve, reject) => {
    const socket = connect(portOf(address), '127.0.0.1')
    socket.on('error', reject).on('close', () => reject(new Error(`${address} has closed the connection`)))
    onFrames(socket, frame => {
      // When a topic appears during its lookup, the name server sends a notification beside the response.
      const isResponse = (frame.flag & 1) !== 0
      if (!isResponse) return
      resolve(frame)
      socket.destroy()
    })
    socket.write(encodeFrame(request))
  })
}

export class FakeProxy {
  /** The remoting requests that have arrived. */
  readonly requests: NativeFrame[] = []
  /** Where gRPC connections go. */
  grpcAddress: string
  /** So many further gRPC connections are closed at once. */
  droppedConnections = 0
  /** With the first gRPC connection, it stops responding in both protocols for so many milliseconds. */
  freezeMs = 0
  /** Replaces the version in the broker's responses. */
  brokerVersion: number | undefined
  #frozenUntilMs: number | undefined
  readonly #server: Server
  readonly #front = createServer(socket => this.#accept(socket))
  readonly #sockets = new Set<Socket>()
  #remoting!: FakeServer

  private constructor(server: Server) {
    this.#server = server
    this.grpcAddress = server.grpcAddress!
  }

  /** @param server has a `grpcPort` */
  static async start(server: Server): Promise<FakeProxy> {
    const proxy = new FakeProxy(server)
    proxy.#remoting = await FakeServer.start((request, socket) => {
      if (proxy.#isFrozen) return
      proxy.requests.push(request)
      proxy.#respond(request).then(
        fields => socket.write(reply(request, { version: 0, ...fields })),
        () => socket.destroy()
      )
    })
    await once(proxy.#front.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  get nameServerAddress(): string {
    return `127.0.0.1:${(this.#front.address() as AddressInfo).port}`
  }

  get #isFrozen(): boolean {
    return Date.now() < (this.#frozenUntilMs ?? 0)
  }

  /** Ends all connections, as a restart does. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut()
    await new Promise(resolve => this.#front.close(resolve))
    await this.#remoting[Symbol.asyncDispose]()
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket)
    socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket))
    socket.setNoDelay(true).once('data', first => {
      const isGrpc = first.toString('latin1', 0, 3) === 'PRI'
      if (isGrpc && this.droppedConnections-- > 0) return void socket.destroy()
      if (isGrpc) this.#frozenUntilMs ??= Date.now() + this.freezeMs
      if (isGrpc && this.#isFrozen) return
      const inner = connect(portOf(isGrpc ? this.grpcAddress : this.#remoting.address), '127.0.0.1')
      inner.setNoDelay(true).on('error', () => socket.destroy())
      socket.on('close', () => inner.destroy())
      inner.write(first)
      socket.pipe(inner).pipe(socket)
    })
  }

  async #respond(request: NativeFrame): Promise<Partial<NativeFrame>> {
    const { code } = request
    const { nameServerAddress, brokerAddress } = this.#server
    if (ANSWERED.has(code)) return {}
    if (code === RequestCode.POP_MESSAGE) {
      return { code: ResponseCode.SYSTEM_ERROR, remark: 'PullMessageRequestHeader.getSysFlag() is null' }
    }
    const isRoute = code === RequestCode.GET_ROUTEINFO_BY_TOPIC
    if (!isRoute && !FORWARDED.has(code)) return { code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED }
    if (!isRoute) {
      const response = await forward(brokerAddress, request)
      return { ...response, version: this.brokerVersion ?? response.version }
    }
    const route = await forward(nameServerAddress, request)
    const body = Buffer.from(route.body.toString().replaceAll(brokerAddress, this.nameServerAddress))
    return { ...route, version: 0, body }
  }
}
