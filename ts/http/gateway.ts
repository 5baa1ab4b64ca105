import { once } from 'node:events'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { STATUS_CODES, createServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { CLIENT_OPTIONS } from '../client/client-config.js'
import { ClientStatus } from '../client/client-status.js'
import { BusyError, ServerError, toError } from '../errors.js'
import { readOptions } from '../options.js'
import type { Route, Shared, Target } from './call.js'
import { Call, respond } from './call.js'
import { Callers } from './callers.js'
import { endStream, isWorthReconnecting } from './events.js'
import { allowPreflight, checkHost, checkOrigin } from './guards.js'
import { checkBrokersClosed, logIn } from './login.js'
import { OPENAPI_PATH, openApi } from './openapi.js'
import type { GatewayConfig, GatewayOptions } from './options.js'
import { readGatewayOptions } from './options.js'
import { Problem, invalid, problemOf } from './problem.js'
import { routeOf } from './routes.js'
import { Turns } from './turns.js'
import { UploadRoom } from './upload-room.js'

const SERVER_OPTIONS = {
  // A balancer responds with 502 if it reuses a connection that is just being closed, and some keep theirs for 600 s.
  keepAliveTimeout: 620_000,
  headersTimeout: 30_000,
  requestTimeout: 120_000,
  // The properties of a message, and the cursor of a topic with many queues, make long headers.
  maxHeaderSize: 64 * 1024,
  // `checkHost()` responds with a problem instead.
  requireHostHeader: false,
  noDelay: true
}
/** Many workers reconnect at once when another gateway stops. */
const LISTEN_BACKLOG = 4_096
const PROBLEM_TYPE = 'application/problem+json'

/** An HTTP server that sends, receives and follows messages for its callers; see {@link startGateway}. */
export class Gateway implements AsyncDisposable {
  readonly #shared: Shared
  readonly #server: Server
  readonly #callers: Callers
  readonly #calls = new Set<Call>()
  #url = ''
  #onIdle: (() => void) | undefined
  #closed: Promise<void> | undefined

  private constructor(config: GatewayConfig) {
    const { report } = new ClientStatus(readOptions('startGateway()', CLIENT_OPTIONS, config.connection))
    this.#shared = { config, report, uploads: new UploadRoom(), polls: 0, streams: 0, isClosing: false }
    const { https } = config
    this.#server =
      https === undefined ? createServer(SERVER_OPTIONS) : createHttpsServer({ ...SERVER_OPTIONS, ...https })
    this.#server.maxConnections = config.maxConnections
    const turns = new Turns()
    const serve = turns.of((request, response) => this.#handle(request, response))
    this.#server.on('request', serve)
    this.#server.on('drop', () => {
      report(new BusyError(`it has ${config.maxConnections} connections (maxConnections)`), 'accepting a connection')
    })
    this.#server.on('clientError', (error, socket) => this.#onMalformed(error, socket))
    const refuse = turns.of((request, response) => {
      this.#fail(request, response, invalid('the only expectation that it knows is 100-continue'))
    })
    this.#server.on('checkExpectation', refuse)
    this.#callers = new Callers(config, report)
  }

  /** @internal */
  static async start(config: GatewayConfig): Promise<Gateway> {
    if (config.needsUsers) await checkBrokersClosed(config)
    let gateway: Gateway | undefined
    try {
      gateway = new Gateway(config)
      await once(gateway.#server.listen(config.port, config.host, LISTEN_BACKLOG), 'listening')
    } catch (error) {
      await gateway?.shutdown()
      throw new ServerError(`the gateway cannot listen: ${toError(error).message}`, { cause: error })
    }
    // It listens on a port, not on a pipe.
    const { address, family, port } = gateway.#server.address() as AddressInfo
    gateway.#url = `${config.https ? 'https' : 'http'}://${family === 'IPv6' ? `[${address}]` : address}:${port}`
    return gateway
  }

  /** Such as `http://127.0.0.1:9878`, without a slash at its end. */
  get url(): string {
    return this.#url
  }

  /** Ends the polls and streams, and waits for the other requests up to `sendMsgTimeout`. Idempotent. */
  shutdown(): Promise<void> {
    return (this.#closed ??= this.#close())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown()
  }

  async #close(): Promise<void> {
    this.#shared.isClosing = true
    this.#server.close()
    for (const call of this.#calls) {
      if (!call.response.headersSent) call.response.setHeader('connection', 'close')
      call.interrupt()
    }
    // A caller may never finish its upload.
    const limit = setTimeout(() => this.#server.closeAllConnections(), this.#shared.config.sendMsgTimeout)
    if (this.#calls.size > 0) await new Promise<void>(resolve => (this.#onIdle = resolve))
    clearTimeout(limit)
    await this.#callers.close()
    this.#server.closeAllConnections()
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    const { config, isClosing } = this.#shared
    const { url = '' } = request
    const path = url.includes('?') ? url.slice(0, url.indexOf('?')) : url
    try {
      checkOrigin(config, request, response)
      if (isClosing) {
        response.setHeader('connection', 'close')
        throw new Problem('unavailable', 'the gateway is shutting down; try again')
      }
      // A probe names the server by whichever address it has.
      if (path === '/health') return serveText(request, response, '{}')
      checkHost(config, request)
      if (path === OPENAPI_PATH) return serveText(request, response, openApi())
      const found = routeOf(path, url.slice(path.length + 1))
      if (found === undefined) throw new Problem('not-found', `there is no such path; ${OPENAPI_PATH} lists them`)
      if (takesMethod(request, response, found.route.method))
        void this.#serve(request, response, found.route, found.target)
    } catch (error) {
      this.#fail(request, response, problemOf(error, 'the request'))
    }
  }

  /** Never rejects. */
  async #serve(request: IncomingMessage, response: ServerResponse, route: Route, target: Target): Promise<void> {
    const address = request.socket.remoteAddress ?? ''
    let call: Call | undefined
    let problem: Problem | undefined
    try {
      call = new Call(
        this.#shared,
        request,
        response,
        this.#callers.enter(request.headers.authorization, address),
        target
      )
      this.#calls.add(call)
      const { caller } = call
      // A request without a body and without a password costs nothing before a broker refuses it.
      if (!caller.isAccepted && (caller.options.credentials !== undefined || route.method === 'POST')) {
        await this.#callers.admit(caller, address, () => logIn(caller, target.topic))
      }
      await route.serve(call)
    } catch (error) {
      problem = problemOf(error, `topic ${target.topic}`)
      this.#fail(request, response, problem)
    }
    if (call === undefined) return
    call.release()
    this.#callers.leave(call.caller, problem)
    this.#calls.delete(call)
    if (this.#calls.size === 0) this.#onIdle?.()
  }

  #onMalformed(error: Error, socket: Duplex): void {
    if (!socket.writable) return void socket.destroy()
    const last = [...this.#calls].find(({ request }) => request.socket === socket && request.complete)?.response
    if (last === undefined) return refuseMalformed(error, socket)
    // The bytes came after a whole request, which may have had its effect. Its caller must get its own response.
    if (last.headersSent) socket.destroy()
    else last.setHeader('connection', 'close')
  }

  #fail(request: IncomingMessage, response: ServerResponse, problem: Problem): void {
    const { status, cause, retryAfterSeconds } = problem
    if (status >= 500 && cause !== undefined) this.#shared.report(toError(cause), 'serving an HTTP request')
    if (response.headersSent || isWorthReconnecting(request, problem)) return endStream(response, problem)
    respond(response, status, PROBLEM_TYPE, JSON.stringify(problem), {
      ...(retryAfterSeconds !== undefined && { 'retry-after': String(retryAfterSeconds) }),
      ...(status === 401 && { 'www-authenticate': 'Basic realm="rocketmq-native", charset="UTF-8"' })
    })
  }
}

/**
 * Starts an HTTP gateway to a cluster of this package or of Apache. It has no state and no user of its own.
 *
 * ```ts
 * await using gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
 * await fetch(`${gateway.url}/v1/topics/Orders/messages?tags=paid`, { method: 'POST', body: '{"id":7}' })
 * ```
 *
 * @throws ConfigError if an option is unknown or invalid, or if `host` is beyond loopback and a broker serves clients
 *   without a user, unless `allowUnsecured` is set; ServerError if it cannot listen
 */
export async function startGateway(options: GatewayOptions = {}): Promise<Gateway> {
  return Gateway.start(readGatewayOptions(options))
}

/** Whether the request has this method, and is not its preflight, which is served here. @throws Problem */
function takesMethod(request: IncomingMessage, response: ServerResponse, method: string): boolean {
  if (request.method === method) return true
  if (request.method === 'OPTIONS' && request.headers.origin !== undefined) {
    allowPreflight(request, response, method)
    return false
  }
  response.setHeader('allow', method)
  throw new Problem('method-not-allowed', `this path takes only ${method}`)
}

function serveText(request: IncomingMessage, response: ServerResponse, json: string): void {
  // Some balancers check with HEAD, for which Node.js leaves out the body.
  if (request.method === 'HEAD' || takesMethod(request, response, 'GET'))
    respond(response, 200, 'application/json', json)
}

/** Node.js would respond without a body. */
function refuseMalformed({ code }: NodeJS.ErrnoException, socket: Duplex): void {
  const problem = malformed(code)
  const body = JSON.stringify(problem)
  const head = [
    `HTTP/1.1 ${problem.status} ${STATUS_CODES[problem.status]}`,
    `content-type: ${PROBLEM_TYPE}`,
    `content-length: ${Buffer.byteLength(body)}`,
    'connection: close'
  ]
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`, () => socket.destroy())
}

function malformed(code: string | undefined): Problem {
  const { maxHeaderSize, requestTimeout } = SERVER_OPTIONS
  if (code === 'HPE_HEADER_OVERFLOW') return new Problem('too-large', `URL and headers may have ${maxHeaderSize} bytes`)
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') return new Problem('request-timeout', `it may take ${requestTimeout} ms`)
  return new Problem('invalid-request', 'it is not valid HTTP/1.1')
}
