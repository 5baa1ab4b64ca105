/** A server that its clients reach over a link with a rate, a round-trip time and faults. */
import { type ServerOptions, startServer } from '../../../ts/index.js'
import { type LinkShape, NetworkLink } from '../network-link.js'
import { freePort } from '../ports.js'
import { type Connection, TcpProxy } from '../tcp-proxy.js'

export type LinkedServer = Awaited<ReturnType<typeof startBehindLink>>

const portOf = (address: string): number => Number(address.split(':')[1])

class WatchedProxy extends TcpProxy {
  onConnection: ((connection: Connection) => void) | undefined

  protected override intercept(connection: Connection): void {
    this.onConnection?.(connection)
  }
}

/** With `allowTunnels`, the clients must set `tunnel`, or they reach the broker directly. */
export async function startBehindLink(shape: LinkShape, options: ServerOptions = {}) {
  const link = new NetworkLink()
  link.shape(shape)
  const toBroker = await new WatchedProxy().listen()
  const toNameServer = await new WatchedProxy().listen()
  const proxies = [toBroker, toNameServer]
  for (const proxy of proxies) proxy.link = link
  const outsideNameServerPort = await freePort()
  const direct = await startServer({ ...options, outsideAddress: toBroker.address, outsideNameServerPort })
  toBroker.target = portOf(direct.brokerAddress)
  toNameServer.target = options.allowTunnels ? portOf(direct.nameServerAddress) : outsideNameServerPort

  return {
    /** Clients with this address reach both the name server and the broker over the link. */
    nameServerAddress: toNameServer.address,
    /** Its addresses bypass the link, for a test's preparations and checks. */
    direct,
    link,
    /** Those that are open now, to the broker and to the name server. */
    connections: (): Connection[] => proxies.flatMap(({ connections }) => [...connections]),
    /** The listener gets each new connection that leads straight to the broker, before any byte has passed. */
    onBrokerConnection: (listener: (connection: Connection) => void): void => void (toBroker.onConnection = listener),
    /** The same for the connections to the name server. */
    onNameServerConnection: (listener: (connection: Connection) => void): void =>
      void (toNameServer.onConnection = listener),
    async [Symbol.asyncDispose]() {
      for (const proxy of proxies) proxy[Symbol.dispose]()
      await direct.shutdown()
    }
  }
}
