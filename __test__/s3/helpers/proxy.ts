/**
 * An HTTP proxy in front of an S3 server, which shortens the pages of listings and causes the faults that a test asks
 * for.
 */
import { once } from 'node:events'
import { type IncomingHttpHeaders, type IncomingMessage, type ServerResponse, createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'

const PAGE_SIZE = 3

export interface S3Request {
  readonly action: 'list' | 'get' | 'put' | 'delete'
  /** As it is in the path, with the bucket. For a listing it is the prefix. */
  readonly key: string
  readonly isForLock: boolean
  readonly headers: IncomingHttpHeaders
}

/** An error in the format of S3, or with `body` in another. The server does not get the request. */
export interface Refusal {
  readonly status: number
  readonly code?: string
  readonly body?: string
  readonly headers?: Record<string, string>
}

/** With a fault of the response, the server has done what was asked, and the client gets half of the body. */
export type Fault = Refusal | 'cut request' | 'cut response' | 'stall response'

export const SLOW_DOWN: Refusal = { status: 503, code: 'SlowDown' }

function describe({ method, url, headers }: IncomingMessage): S3Request {
  const { pathname, searchParams } = new URL(url!, 'http://127.0.0.1')
  const prefix = searchParams.get('prefix')
  const action = prefix === null ? (method!.toLowerCase() as S3Request['action']) : 'list'
  const key = prefix ?? pathname
  return { action, key, isForLock: key.includes('/locks/'), headers }
}

/** The query is signed, so the page is cut on its way back. Like AWS, it then has no `NextMarker`. */
function shortened(listing: string): string {
  let count = 0
  const page = listing.replaceAll(/<Contents>.*?<\/Contents>/gs, entry => (++count > PAGE_SIZE ? '' : entry))
  if (count <= PAGE_SIZE) return listing
  return page.replace('<IsTruncated>false', '<IsTruncated>true').replace(/<NextMarker>.*?<\/NextMarker>/, '')
}

export class S3Proxy {
  readonly requests: S3Request[] = []
  /** Decides about each request, and may hold it back. */
  faultOf: (request: S3Request) => Fault | undefined | Promise<Fault | undefined> = () => undefined
  readonly #target: string
  readonly #server = createServer((incoming, response) => {
    // Clients are killed and give up requests, and each sees a failure of the server as a cut connection.
    this.#serve(incoming, response).catch(() => response.destroy())
  })

  static async start(target: string): Promise<S3Proxy> {
    const proxy = new S3Proxy(target)
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  private constructor(target: string) {
    this.#target = target
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const described = describe(incoming)
    this.requests.push(described)
    const fault = await this.faultOf(described)
    if (fault === 'cut request') return void response.destroy()
    if (typeof fault === 'object') {
      response.writeHead(fault.status, fault.headers)
      return void response.end(fault.body ?? `<Error><Code>${fault.code}</Code><Message>No.</Message></Error>`)
    }

    const { method, url, headers } = incoming
    const sent = await buffer(incoming)
    const forwarded = request(this.#target + url, { method, headers, agent: false }).end(sent)
    const [reply] = (await once(forwarded, 'response')) as [IncomingMessage]
    const whole = await buffer(reply)
    const body = described.action === 'list' ? Buffer.from(shortened(whole.toString())) : whole
    const { 'transfer-encoding': _, ...replyHeaders } = reply.headers
    response.writeHead(reply.statusCode!, { ...replyHeaders, 'content-length': body.length })
    if (fault === undefined) return void response.end(body)
    if (body.length > 0) await new Promise(resolve => response.write(body.subarray(0, body.length >> 1), resolve))
    if (fault === 'cut response') response.destroy()
  }

  [Symbol.dispose](): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }
}
