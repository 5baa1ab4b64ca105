/**
 * Connects each request directly or through its proxy. By default, neither Node.js nor AWS's SDK reads the variables.
 */
import { setMaxListeners } from 'node:events'
import { type ClientRequest, Agent as HttpAgent } from 'node:http'
import { Agent as HttpsAgent } from 'node:https'
import { type Proxy, proxyFor } from './variables.js'

/** With the method that Node.js calls for each request, which its types leave out. */
interface Agent extends HttpAgent {
  addRequest(request: ClientRequest, options: { host: string; port: number; secureEndpoint?: boolean }): void
}

/** The connections of one client, such as those to a bucket and to the service that issues its credentials. */
export interface Connections extends Disposable {
  readonly agents: { readonly httpAgent: HttpAgent; readonly httpsAgent: HttpAgent }
  /** That of the latest request, for errors. */
  readonly proxy: Proxy | undefined
}

/** The libraries are ES modules, which this package can load only with `import()`. */
export async function openConnections(env: NodeJS.ProcessEnv): Promise<Connections> {
  const [{ HttpProxyAgent }, { HttpsProxyAgent }] = await Promise.all([
    import('http-proxy-agent'),
    import('https-proxy-agent')
  ])
  // No agent closes a connection whose proxy has not answered yet, and that would keep the process alive.
  const closing = new AbortController()
  setMaxListeners(0, closing.signal)
  const pools: HttpAgent[] = []
  let proxy: Proxy | undefined

  /** It hands a request on at once. A moment later its first line would be written, which a proxy needs changed. */
  function routerFor(isSecure: boolean): HttpAgent {
    const [Direct, Proxied] = isSecure ? [HttpsAgent, HttpsProxyAgent] : [HttpAgent, HttpProxyAgent]
    const direct = new Direct({ keepAlive: true }) as Agent
    let proxied: Agent | undefined
    pools.push(direct)
    const addRequest: Agent['addRequest'] = (request, options) => {
      proxy = proxyFor({ isSecure, host: options.host, port: Number(options.port) }, env)
      if (proxy === undefined) return direct.addRequest(request, options)
      if (proxied === undefined) {
        proxied = new Proxied(proxy.url, { keepAlive: true, signal: closing.signal }) as HttpAgent as Agent
        pools.push(proxied)
      }
      proxied.addRequest(request, { ...options, secureEndpoint: isSecure })
    }
    return Object.assign(new Direct({ keepAlive: true }), { addRequest })
  }

  return {
    agents: { httpAgent: routerFor(false), httpsAgent: routerFor(true) },
    get proxy() {
      return proxy
    },
    [Symbol.dispose]() {
      for (const pool of pools) pool.destroy()
      closing.abort()
    }
  }
}
