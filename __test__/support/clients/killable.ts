/** Clients that can end as if their process had been killed. */
import { ClientRegistry } from '../../../ts/client/client-registry.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'

/** Pass it to a client's constructor. */
export class KillableRegistry extends ClientRegistry {
  readonly #connections: RemotingClient[]

  constructor() {
    const connections: RemotingClient[] = []
    super(({ serializeType, rpcHook, wireCompression }) => {
      connections.push(new RemotingClient({ serializeType, rpcHooks: rpcHook, wireCompression }))
      return connections.at(-1)!
    })
    this.#connections = connections
  }

  /** Closes the connections first, so that the shutdown commits, hands back, unlocks and unregisters nothing. */
  async kill(client: { shutdown(): Promise<void> }): Promise<void> {
    const closed = this.#connections.splice(0).map(connections => connections.close())
    await Promise.all([...closed, client.shutdown()])
  }
}
