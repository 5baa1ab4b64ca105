import { timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { isServed } from '../http/hosts.js'

/**
 * Protects the console against cross-site requests and DNS rebinding.
 *
 * @packageDocumentation
 */

/** The header that carries the CSRF token. */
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
  // Another site may link to the page, but may not call the API.
  const isOwn = ['same-origin', 'none', undefined].includes(headers['sec-fetch-site'] as string | undefined)
  if (!isOwn && headers['sec-fetch-mode'] !== 'navigate') {
    return 'cross-site requests are not allowed'
  }
  return undefined
}

/** Why a write is refused; undefined if it is allowed. @param token the CSRF token; undefined for a read-only console */
export function writeRefusal(headers: IncomingHttpHeaders, token: string | undefined): string | undefined {
  if (token === undefined) return 'this console is read-only: start it with --console-write'
  if (headers.origin !== `http://${headers.host}` && headers.origin !== `https://${headers.host}`)
    return "changes are accepted only from the console's own origin"
  const given = Buffer.from(String(headers[TOKEN_HEADER]))
  const wanted = Buffer.from(token)
  const isGiven = given.length === wanted.length && timingSafeEqual(given, wanted)
  return isGiven ? undefined : 'the console was restarted since this page was loaded: reload the page'
}

/** Sent with every response. */
export const COMMON_HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff'
}

/** Allows only the page's own script and style, requests to this server, and no HTML from strings. @param nonce of the script and style */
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
