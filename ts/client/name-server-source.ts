import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import type { Logger } from '../diagnostics.js'
import { guarded } from '../diagnostics.js'
import { ClientErrorCode, ConfigError, RouteError, quoted, toError } from '../errors.js'
import { isError } from '../realm.js'
import { timers } from '../timers.js'

/** A list of name servers for the `namesrvAddr` option. */
export type NameServerList = string | readonly string[]
/** Returns the name servers on each call, within 10 s. A string may list several, separated by `;`. */
export type NameServerFunction = () => NameServerList | Promise<NameServerList>

/** The timeout of the HTTP address server (`common/namesrv/DefaultTopAddressing.java#fetchNSAddr`). */
const HTTP_TIMEOUT_MS = 3_000
/** The timeout of a user function, which may query a registry. */
const FUNCTION_TIMEOUT_MS = 10_000
/** The timeout of a DNS lookup; a slower name is left for the connection to resolve. */
const LOOKUP_TIMEOUT_MS = 3_000

/** Where a client gets its name servers from. */
export interface NameServerSource {
  /** A description for error messages. */
  readonly description: string
  /** Equal for sources that return the same servers. */
  readonly identity: unknown
  /** Whether a later result may differ. */
  readonly mayChange: boolean
  /**
   * The name servers, `host:port`.
   *
   * @throws RouteError that names the source, if there are none
   */
  fetch(): Promise<readonly string[]>
}

/** Finds all addresses of a host name. */
export type Lookup = (host: string) => Promise<readonly string[]>

/** Uses the system resolver, and keeps its order. */
export async function systemLookup(host: string): Promise<readonly string[]> {
  return (await lookup(host, { all: true })).map(found => found.address)
}

/** Leaves the name unresolved, so that it matches the certificate. For TLS clients. */
export async function keepName(host: string): Promise<readonly string[]> {
  return [host]
}

/**
 * Validates a list of name servers. A string may hold several, separated by `;`. For an endpoint (`http://host:port`)
 * the last part is used (`common/utils/NameServerAddressUtils.java#getNameSrvAddrFromNamesrvEndpoint`).
 *
 * @param what the origin of the list, for the error text
 * @throws ConfigError when it names none, or one that is not `host:port`
 */
export function parseNameServerList(what: string, given: NameServerList): readonly string[] {
  const isList = Array.isArray(given) && given.every(part => typeof part === 'string')
  if (typeof given !== 'string' && !isList) {
    throw new ConfigError(`${what} must be a string or an array of strings, not ${quoted(given)}`)
  }
  const parts = typeof given === 'string' ? given.split(/[;,]/) : [...given]
  const addresses = parts.map(part => part.trim().replace(/^\w+:\/\/(?:.*\/)?/, '')).filter(part => part !== '')
  for (const address of addresses) {
    if (!/^(?:\[[0-9a-fA-F:.]+\]|[^:@\s]+):\d{1,5}$/.test(address)) {
      // A password in a URL may contain separators, so no fragment of such a string is safe to print.
      const part = typeof given === 'string' && given.includes('@') ? given : address
      throw new ConfigError(`${what} must name servers as host:port, not ${quoted(part)}`)
    }
  }
  if (addresses.length === 0) throw new ConfigError(`${what} names no server`)
  return addresses
}

/** A fixed list of name servers. A host name expands to all its addresses, on every fetch. */
export class ListedNameServers implements NameServerSource {
  readonly description: string
  readonly identity: string
  readonly mayChange: boolean
  readonly #addresses: readonly string[]
  readonly #lookup: Lookup

  constructor(description: string, addresses: readonly string[], lookupHost: Lookup = systemLookup) {
    this.description = description
    this.#addresses = addresses
    this.#lookup = lookupHost
    this.identity = addresses.toSorted().join(';')
    this.mayChange = addresses.some(address => isIP(hostOf(address)) === 0)
  }

  async fetch(): Promise<readonly string[]> {
    return this.mayChange ? resolveAll(this.#addresses, this.#lookup) : this.#addresses
  }
}

/** Name servers returned by a user function. */
export class ComputedNameServers implements NameServerSource {
  readonly description = 'the function namesrvAddr'
  readonly identity: NameServerFunction
  readonly mayChange = true
  readonly #lookup: Lookup

  constructor(compute: NameServerFunction, lookupHost: Lookup = systemLookup) {
    this.identity = compute
    this.#lookup = lookupHost
  }

  async fetch(): Promise<readonly string[]> {
    let given: NameServerList
    const compute = async (): Promise<NameServerList> => this.identity()
    try {
      given = await inTime(compute(), FUNCTION_TIMEOUT_MS, () => {
        throw new Error(`it did not return within ${FUNCTION_TIMEOUT_MS} ms`)
      })
    } catch (thrown) {
      throw noNameServer(`${this.description} failed: ${toError(thrown).message}`, thrown)
    }
    return resolveAll(parseNameServerList('the result of the function namesrvAddr', given), this.#lookup)
  }
}

/**
 * An HTTP address server that the user has named (`common/namesrv/DefaultTopAddressing.java`,
 * `common/MixAll.java#getWSAddr`): the first line of its response is the list.
 */
export class HttpNameServers implements NameServerSource {
  readonly description: string
  readonly identity: string
  readonly mayChange = true
  readonly #url: string
  readonly #lookup: Lookup
  #logger: Logger | undefined

  /**
   * @param domain its name, with port 8080 unless it has one
   * @param logger logs the server once
   */
  constructor(
    domain: string,
    subgroup: string,
    unitName: string | undefined,
    lookupHost: Lookup = systemLookup,
    logger?: Logger
  ) {
    const host = domain.indexOf(':') > 0 ? domain : `${domain}:8080`
    const unit = unitName === undefined || unitName.trim() === '' ? '' : `-${unitName}?nofix=1`
    this.#url = `http://${host}/rocketmq/${subgroup}${unit}`
    this.#lookup = lookupHost
    this.#logger = logger
    this.description = `the address server ${this.#url}`
    this.identity = this.#url
  }

  async fetch(): Promise<readonly string[]> {
    this.#announce()
    const body = await this.#fetch().catch((thrown: unknown) => {
      const { message, cause } = toError(thrown)
      const reason = isError(cause) ? `${message}, ${cause.message}` : message
      throw noNameServer(
        'no name server is known: namesrvAddr and the environment variable NAMESRV_ADDR are not set, and ' +
          `the request to ${this.description} failed (${reason})`,
        thrown
      )
    })
    const firstLine = body.trim().split(/[\r\n]/, 1)[0] ?? ''
    if (firstLine === '') throw noNameServer(`${this.description} names no server`)
    return resolveAll(parseNameServerList(`the response of ${this.description}`, firstLine), this.#lookup)
  }

  #announce(): void {
    const text = `no name server is given (namesrvAddr, NAMESRV_ADDR): requesting them from ${this.description} by HTTP`
    const [logger, fields] = [this.#logger, { url: this.#url }]
    this.#logger = undefined
    if (logger !== undefined) guarded(() => logger.info(fields, text))
  }

  async #fetch(): Promise<string> {
    const response = await fetch(this.#url, {
      signal: AbortSignal.timeout(HTTP_TIMEOUT_MS),
      headers: { connection: 'close' }
    })
    const text = await response.text()
    if (response.status !== 200) throw new RouteError(`it responded with status ${response.status}`)
    return text
  }
}

function noNameServer(what: string, cause?: unknown): RouteError {
  const advice = 'set the option namesrvAddr or the environment variable NAMESRV_ADDR to host:port of a name server'
  return new RouteError(`${what}; ${advice}`, { cause, clientErrorCode: ClientErrorCode.NO_NAME_SERVER_EXCEPTION })
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':')).replace(/^\[(.*)\]$/, '$1')
}

/**
 * Expands a name with several addresses into all of them. A name with one address, or none, is kept: each connection
 * attempt resolves it again, and reports any failure.
 */
async function resolveAll(addresses: readonly string[], lookupHost: Lookup): Promise<readonly string[]> {
  const resolved = await Promise.all(addresses.map(address => resolve(address, lookupHost)))
  return [...new Set(resolved.flat())]
}

/** The last addresses that a lookup function has found for each host. The addon has none for a name that was expanded here. */
const lastFound = new WeakMap<Lookup, Map<string, readonly string[]>>()

async function resolve(address: string, lookupHost: Lookup): Promise<readonly string[]> {
  const host = hostOf(address)
  if (isIP(host) !== 0) return [address]
  const current = await inTime<readonly string[]>(
    lookupHost(host).catch(() => []),
    LOOKUP_TIMEOUT_MS,
    () => []
  )
  const known = lastFound.get(lookupHost) ?? new Map<string, readonly string[]>()
  if (current.length > 0) lastFound.set(lookupHost, known.set(host, current))
  const found = known.get(host) ?? current
  if (found.length < 2) return [address]
  const port = address.slice(address.lastIndexOf(':'))
  return [...new Set(found)].map(ip => (ip.includes(':') ? `[${ip}]${port}` : ip + port))
}

/** The promise's result or, after the timeout, the outcome of `late`. */
async function inTime<T>(promise: Promise<T>, timeoutMs: number, late: () => T): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const tooSlow = new Promise<void>(fire => (timer = timers.setTimeout(fire, timeoutMs))).then(late)
  try {
    return await Promise.race([promise, tooSlow])
  } finally {
    timers.clearTimeout(timer)
  }
}
