/** One Apache name server and broker for all test files that neither stop nor reconfigure them. */
import { ApacheBroker, ApacheNameServer } from './apache-server.js'

/** The environment variable in which run.ts passes the ports: `<name server>,<broker>`. */
export const SHARED_PORTS = 'ROCKETMQ_SHARED_APACHE_PORTS'

/** Apache's defaults, plus the trace topic. Transactions need their own broker: afterwards `TransactionalOpBatchService` spins. */
const PROPERTIES = { traceTopicEnable: true }

/** A server that other files may be using. Disposing stops it only if this process started it. */
export interface SharedServer extends AsyncDisposable {
  readonly port: number
  readonly address: string
}

function borrowed(port: string): SharedServer {
  return { port: Number(port), address: `127.0.0.1:${port}`, [Symbol.asyncDispose]: () => Promise.resolve() }
}

/** The servers of this run, or new ones when a file runs alone. Each file must use its own topics and groups. */
export async function sharedApache(): Promise<[nameServer: SharedServer, broker: SharedServer]> {
  const ports = process.env[SHARED_PORTS]?.split(',')
  if (ports !== undefined) return [borrowed(ports[0]!), borrowed(ports[1]!)]
  const nameServer = await ApacheNameServer.start()
  try {
    return [nameServer, await ApacheBroker.start({ nameServerPort: nameServer.port, properties: PROPERTIES })]
  } catch (error) {
    await nameServer[Symbol.asyncDispose]()
    throw error
  }
}
