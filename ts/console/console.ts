import { inPart } from '../admin/requests/roster.js'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import type { Admin } from '../admin/admin.js'
import { InvalidArgumentError, ServerError, toError } from '../errors.js'
import { Turns } from '../http/turns.js'
import type { Api } from './api.js'
import { apiOf } from './api.js'
import { COMMON_HEADERS, contentSecurityPolicy, refusal, writeRefusal } from './guards.js'
import { Login } from './login.js'
import { Monitor } from './monitor.js'
import { Query } from './query.js'
import { statusOf } from './status.js'

/** A broker's default `maxMessageSize`. */
const MAX_BODY_BYTES = 4 * 1024 * 1024
/** A cursor in a URL takes up to 10 bytes for each queue, and a broker can have 65,535 queues of a topic. */
const MAX_HEADER_BYTES = 1024 * 1024

/** Options of a console. */
export interface ConsoleOptions {
  /** The IP address to listen on. */
  readonly host: string
  /** 0 takes any free one. */
  readonly port: number
  /** Enables replay, publishing and offset resets. */
  readonly write: boolean
  /** Required of every request, by HTTP Basic authentication. @default none */
  readonly login?: { readonly username: string; readonly password: string } | undefined
  /** Further connections are closed at once. @default no limit */
  readonly maxConnections?: number | undefined
  /** Certificate and private key in PEM. @default plain HTTP */
  readonly https?: { readonly cert: Buffer; readonly key: Buffer; readonly passphrase?: string | undefined } | undefined
}

/** The HTTP server of the web console. */
export class Console {
  readonly #admin: Admin
  readonly #server: Server
  readonly #monitor: Monitor
  readonly #api: Api
  readonly #host: string
  readonly #scheme: 'http' | 'https'
  readonly #login: Login | undefined
  readonly #page: string
  /** The CSRF token, embedded in the page; undefined for a read-only console. */
  readonly #token: string | undefined

  private constructor(admin: Admin, { host, write, login, https, maxConnections }: ConsoleOptions) {
    this.#admin = admin
    this.#monitor = new Monitor(admin)
    this.#api = apiOf(admin, this.#monitor)
    this.#host = host
    this.#scheme = https === undefined ? 'http' : 'https'
    this.#login = login && new Login(login.username, login.password)
    this.#token = write ? randomBytes(32).toString('hex') : undefined
    const root = dirname(require.resolve('rocketmq-native/package.json'))
    this.#page = readFileSync(join(root, 'dist/console/page.html'), 'utf8')
    // Node.js would refuse a missing Host or an unknown Expect itself, and those responses would not take turns.
    const limits = { maxHeaderSize: MAX_HEADER_BYTES, requireHostHeader: false }
    this.#server = https === undefined ? createServer(limits) : createHttpsServer({ ...limits, ...https })
    if (maxConnections !== undefined) this.#server.maxConnections = maxConnections
    const listener = new Turns().of((request, response) => {
      this.#handle(request, response).catch((error: unknown) => fail(response, toError(error)))
    })
    this.#server.on('request', listener).on('checkExpectation', listener)
  }

  /**
   * Starts the console.
   *
   * @param admin a client that is not started yet; the console owns it from then on
   * @throws ServerError if it cannot listen on the port
   */
  static async start(admin: Admin, options: ConsoleOptions): Promise<Console> {
    await admin.start()
    const console = new Console(admin, options)
    try {
      await once(console.#server.listen(options.port, options.host), 'listening')
      return console
    } catch (error) {
      await console.close()
      throw new ServerError(`the console cannot listen: ${toError(error).message}`, { cause: error })
    }
  }

  /** The URL of the page. */
  get url(): string {
    const { address, family, port } = this.#server.address() as AddressInfo
    return `${this.#scheme}://${family === 'IPv6' ? `[${address}]` : address}:${port}`
  }

  /** Stops the server and aborts requests in flight. */
  async close(): Promise<void> {
    this.#server.close()
    this.#server.closeAllConnections()
    await Promise.all([this.#monitor.stop(), this.#admin.shutdown()])
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { headers, method = '', url = '' } = request
    // A browser sends a login only to the name that it was entered for, so a rebound DNS name gains nothing.
    const refused = refusal(headers, this.#login === undefined ? this.#host : undefined)
    if (refused !== undefined) return sendJson(response, 403, { error: refused })
    const login = this.#login?.check(headers.authorization, request.socket.remoteAddress ?? '')
    if (login === 'throttled')
      return sendJson(response, 429, { error: 'too many failed logins: try again in a minute' })
    if (login === 'refused') {
      response.setHeader('www-authenticate', 'Basic realm="rocketmq-native", charset="UTF-8"')
      const isWrong = headers.authorization !== undefined
      const error = isWrong ? 'the user name or the password is wrong: log in again' : 'this console requires a login'
      return sendJson(response, 401, { error })
    }
    const pathname = url.replace(/\?.*/s, '')
    const query = new Query(url.slice(pathname.length))
    const signal = closeSignal(response)
    const [read, write] = [this.#api.reads.get(pathname), this.#api.writes.get(pathname)]
    const allowed = write === undefined ? 'GET' : 'POST'
    if (pathname !== '/' && read === undefined && write === undefined) {
      return sendJson(response, 404, { error: `the console has no ${pathname}` })
    }
    if (method !== allowed) {
      response.setHeader('allow', allowed)
      return sendJson(response, 405, { error: `${pathname} accepts only ${allowed}` })
    }
    if (read !== undefined) {
      const { result, absent } = await inPart(() => read(query, { signal }))
      return sendJson(response, 200, absent.length === 0 ? result : { ...result, absent })
    }
    if (write === undefined) return this.#sendPage(response)
    const writeRefused = writeRefusal(headers, this.#token)
    if (writeRefused !== undefined) return sendJson(response, 403, { error: writeRefused })
    const report = (progress: unknown): void => {
      if (!response.headersSent) response.writeHead(200, { ...COMMON_HEADERS, 'content-type': 'application/x-ndjson' })
      response.write(`${JSON.stringify(progress)}\n`)
    }
    const body = await readBody(request)
    report(await write(query, { signal }, report, body).finally(() => this.#monitor.refresh()))
    response.end()
  }

  #sendPage(response: ServerResponse): void {
    const nonce = randomBytes(16).toString('base64')
    const headers = { ...COMMON_HEADERS, 'content-security-policy': contentSecurityPolicy(nonce) }
    response.writeHead(200, { ...headers, 'content-type': 'text/html; charset=utf-8' })
    response.end(this.#page.replaceAll('%NONCE%', nonce).replace('%TOKEN%', this.#token ?? ''))
  }
}

async function readBody(request: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = []
  let length = 0
  // The excess is read and discarded, because a browser shows no response while it is still uploading.
  for await (const chunk of request as AsyncIterable<Buffer>)
    if ((length += chunk.length) <= MAX_BODY_BYTES) chunks.push(chunk)
  if (length > MAX_BODY_BYTES)
    throw new InvalidArgumentError(`the body has ${length} bytes; the limit is ${MAX_BODY_BYTES}`)
  return Buffer.concat(chunks)
}

/** Aborts when the response is closed. */
function closeSignal(response: ServerResponse): AbortSignal {
  const controller = new AbortController()
  response.once('close', () => controller.abort())
  return controller.signal
}

function sendJson(response: ServerResponse, status: number, value: unknown): void {
  response.writeHead(status, { ...COMMON_HEADERS, 'content-type': 'application/json' })
  response.end(JSON.stringify(value))
}

/** Sends an error: as the last line if the response has already started. */
function fail(response: ServerResponse, error: Error): void {
  const body = { error: error.message }
  if (response.headersSent) response.end(`${JSON.stringify(body)}\n`)
  else sendJson(response, statusOf(error), body)
}
