import { timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'

/**
 * What keeps the pages of others away from a server that this machine's browser can reach.
 *
 * @packageDocumentation
 */

/** The header in which the page gives its token back. */
export const TOKEN_HEADER = 'x-console-token'

/**
 * Why a request is refused; undefined when it is not.
 *
 * @param address the IP address that the console listens on; undefined to serve any host name
 */
export function refusal(
  { host = '', ...headers }: IncomingHttpHeaders,
  address: string | undefined
): string | undefined {
  if (address !== undefined && !isServed(host, address)) {
    return `this console is not served as ${JSON.stringify(host)}: open it by its IP address, or as localhost`
  }
  // A link from elsewhere may open the page, but no page from elsewhere may ask the brokers for anything.
  const isOwn = ['same-origin', 'none', undefined].includes(headers['sec-fetch-site'] as string | undefined)
  if (!isOwn && headers['sec-fetch-mode'] !== 'navigate') {
    return 'this is for the page of the console alone'
  }
  return undefined
}

/** Why a change is refused; undefined when it is not. @param token of the page; undefined for a console that changes nothing */
export function writeRefusal(headers: IncomingHttpHeaders, token: string | undefined): string | undefined {
  if (token === undefined) return 'this console is read-only: start it with --console-write'
  if (headers.origin !== `http://${headers.host}` && headers.origin !== `https://${headers.host}`)
    return 'only the page of the console may change something'
  const given = Buffer.from(String(headers[TOKEN_HEADER]))
  const wanted = Buffer.from(token)
  const isGiven = given.length === wanted.length && timingSafeEqual(given, wanted)
  return isGiven ? undefined : 'the console was started again since this page was loaded: load the page again'
}

/**
 * Whether the name in the address bar is that of this server. Anybody's DNS can give a name of theirs the address of this machine, and their page
 * would then be of one origin with the console. Ports may differ: tunnels and containers have their own.
 */
function isServed(host: string, address: string): boolean {
  const name = /^(?:\[([^\]]+)\]|([^:]+))(?::\d+)?$/.exec(host)
  const given = name?.[1] ?? name?.[2] ?? ''
  if (given === address) return true
  const isForAll = address === '0.0.0.0' || address === '::'
  if (isForAll && isIP(given) !== 0) return true
  return given === 'localhost' && (isForAll || address === '::1' || address.startsWith('127.'))
}

/** For every answer. */
export const COMMON_HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff'
}

/** For the page: its own script and style alone run, it asks this server alone, and no text can become HTML. @param nonce of its script and style */
export function contentSecurityPolicy(nonce: string): string {
  return [
    `default-src 'none'`,
    `script-src 'nonce-${nonce}'`,
    `style-src 'nonce-${nonce}'`,
    `connect-src 'self'`,
    `img-src data:`,
    `base-uri 'none'`,
    `form-action 'none'`,
    `frame-ancestors 'none'`,
    `require-trusted-types-for 'script'`,
    `trusted-types 'none'`
  ].join('; ')
}
