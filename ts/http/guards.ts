/** Keeps web pages away. A form or a `text/plain` POST has no preflight, so any page could post to a local port. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { hostName, isServed } from './hosts.js'
import type { GatewayConfig } from './options.js'
import { Problem } from './problem.js'

const PREFLIGHT_SECONDS = 600

/** Lets a listed origin read the response. @throws Problem for any other */
export function checkOrigin({ origins }: GatewayConfig, { headers }: IncomingMessage, response: ServerResponse): void {
  const { origin } = headers
  // A browser names no origin for an image, a script or a link.
  const site = headers['sec-fetch-site']
  if (origin === undefined && site !== 'cross-site' && site !== 'same-site') return
  if (origin === undefined || !origins.includes(origin)) {
    throw new Problem('origin-refused', "a web page may call the gateway only if the gateway's origins list it")
  }
  response.setHeader('access-control-allow-origin', origin)
  response.setHeader('access-control-allow-credentials', 'true')
  response.setHeader('access-control-expose-headers', 'retry-after')
  response.setHeader('vary', 'origin')
}

/** A rebound name fails at the certificate, so HTTPS needs no check. @throws Problem */
export function checkHost({ https, host, hostNames }: GatewayConfig, { headers }: IncomingMessage): void {
  const given = headers.host ?? ''
  if (https !== undefined || isServed(given, host)) return
  if (hostNames.includes('*') || hostNames.includes(hostName(given).toLowerCase())) return
  throw new Problem('host-refused', "call the gateway by its address, or add this name to the gateway's host names")
}

/** Allows the method, and every header, since those of CloudEvents have no fixed names. */
export function allowPreflight({ headers }: IncomingMessage, response: ServerResponse, method: string): void {
  const wanted = headers['access-control-request-headers']
  response.writeHead(204, {
    'access-control-allow-methods': method,
    ...(wanted !== undefined && { 'access-control-allow-headers': wanted }),
    'access-control-max-age': String(PREFLIGHT_SECONDS)
  })
  response.end()
}
